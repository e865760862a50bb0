// `npm run test:one -- test/x.test.ts [flags of AVA]`: transpiles the files that have changed since the last build, and runs one test file.
// It checks no types, and leaves the bundles in `dist/esm` and `dist/cjs` as they are.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join, relative, sep } from 'node:path'
import { build } from 'esbuild'

const isSource = path => path.endsWith('.ts') && !path.endsWith('.d.ts')
const outputOf = path => join('dist', relative('.', path)).replace(/ts$/, 'js').replaceAll(sep, '/')
const changedMs = path => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0

const args = process.argv.slice(2)
const tests = args.filter(isSource)
if (tests.length === 0 || !tests.every(path => path.endsWith('.test.ts') && existsSync(path))) {
  console.error('Name an existing test file, for example: npm run test:one -- test/tidy.test.ts')
  process.exit(2)
}

await import('../channel/wire/generate.mjs')
await import('../admin/page/embed.mjs')
const { include, exclude, compilerOptions } = JSON.parse(readFileSync('tsconfig.json', 'utf8'))
const changed = include
  .flatMap(folder => readdirSync(folder, { recursive: true }).map(name => join(folder, name)))
  .filter(path => isSource(path) && !exclude.some(folder => path.startsWith(join(folder))))
  .filter(path => changedMs(path) > changedMs(outputOf(path)))
if (changed.length > 0) {
  // If an edit is undone later, an incremental build would see no change, and keep the output of that edit.
  rmSync(compilerOptions.tsBuildInfoFile, { force: true })
  const options = { outbase: '.', outdir: 'dist', platform: 'node', target: compilerOptions.target, sourcemap: true }
  await build({ ...options, entryPoints: changed }).catch(() => process.exit(1))
}

const ava = ['node_modules/ava/entrypoints/cli.js', ...args.map(arg => (isSource(arg) ? outputOf(arg) : arg))]
process.exit(spawnSync(process.execPath, ava, { stdio: 'inherit' }).status ?? 1)
