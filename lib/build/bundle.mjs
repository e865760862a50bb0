// Part of the build: bundles `dist/lib` into what the package ships. A few chunks load faster than hundreds of modules.
// `dist/cjs` is for loaders that cannot require an ES module, such as Jest. The conditions `module-sync` and `module` in package.json
// keep Node and bundlers on `dist/esm`, so they load one copy.
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { build, transform } from 'esbuild'
import { withChunkNames } from './chunk-names.mjs'
import { withoutClosureNames } from './closure-names.mjs'
import { ignoreUnreachable, makePortable } from './declarations.mjs'

const OUT = 'dist/cjs'
const write = (name, ...lines) => writeFileSync(`${OUT}/${name}`, `${lines.join('\n')}\n`)
const manifest = JSON.parse(readFileSync('package.json', 'utf8'))
const entries = Object.values(manifest.exports)
  .filter(entry => entry.require !== undefined)
  .map(entry => ({ in: entry.types.replace(/d\.ts$/, 'js'), out: basename(entry.default, '.js') }))

const declarations = entries.map(entry => entry.in.replace(/js$/, 'd.ts'))
ignoreUnreachable('dist/lib', declarations)
makePortable(declarations)

// Entry points share chunks, and load only the peers that they use.
const CHUNKS = { bundle: true, splitting: true, format: 'esm', platform: 'node', packages: 'external', keepNames: true }
const bundle = async options => withChunkNames(await build({ ...CHUNKS, ...options, metafile: true, write: false }))

for (const folder of ['dist/esm', OUT]) {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder)
}
const cli = { in: 'dist/lib/cli/main.js', out: 'cli' }
for (const { name, text } of await bundle({ entryPoints: [...entries, cli], outdir: 'dist/esm' }))
  writeFileSync(`dist/esm/${name}`, withoutClosureNames(text), { mode: text.startsWith('#!') ? 0o755 : 0o644 })

// These dependencies exist only as ES modules, so `dist/cjs` includes them.
const INCLUDED = ['cookie', '@rgrove/parse-xml']
for (const name of INCLUDED) copyFileSync(`node_modules/${name}/LICENSE`, `${OUT}/${basename(name)}.license`)
const packages = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies })

// esbuild splits only ES modules, so there are two passes.
const files = await bundle({
  entryPoints: entries,
  outdir: OUT,
  packages: 'bundle',
  external: packages.filter(name => !INCLUDED.includes(name)),
  outExtension: { '.js': '.cjs' },
  // This drops the comments. The second pass formats the code again.
  minifyWhitespace: true,
})
await Promise.all(
  files.map(async ({ name, text }) => {
    const { code } = await transform(text, {
      format: 'cjs',
      // Jest has `import()` only with a flag.
      supported: { 'dynamic-import': false },
      // Jest's fake timers replace it, and would stop callbacks such as that of `req.session.save`.
      define: { 'process.nextTick': 'realNextTick' },
      banner: "'use strict'; const realNextTick = process.nextTick;",
    })
    write(name, code)
  }),
)

// A copy of the declarations would make classes with private fields incompatible between `.cts` and `.mts` files.
const IGNORE = '// @ts-ignore With "module": "node16", TypeScript objects to the ES module but reads its types.'
for (const entry of entries) {
  const esm = entry.in.replace('./dist/', '../')
  if (entry.out === 'express-session') {
    write(`${entry.out}.d.cts`, IGNORE, `import session from '${esm}'`, 'export = session')
    // Only Node knows the export named `module.exports`.
    write(
      `${entry.out}-function.cjs`,
      "try { module.exports = require('#express-session').default } catch (error) {",
      '  // Jest before 29.4 does not know `imports`. With `require`, bundlers would add a second copy.',
      "  if (typeof jest === 'undefined' || error.code !== 'MODULE_NOT_FOUND') throw error",
      "  module.exports = jest.requireActual('./express-session.cjs').default",
      '}',
      '// Node reads the names from this line, for `import(require.resolve(…))`.',
      '0 && (module.exports = { Store, sessionOf, upgradeSession })',
    )
  } else write(`${entry.out}.d.cts`, IGNORE, `export * from '${esm}'`)
}
