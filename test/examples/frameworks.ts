/**
 * Installs the examples that are projects, with the packed package, and checks them: `frameworks.js PACKAGE_FILE [NAME...]`.
 * Each is built and run in a network namespace of its own, because they use multicast and frameworks call their makers.
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { blocksOf } from './manual-blocks.js'

const ISOLATED = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
/** Without IPv6: an address that appears late makes Chromium abort its requests. */
const NETWORK = `ip link set lo up
ip link add here type veth peer name there
for end in here there; do ip link set $end addrgenmode none || true; ip link set $end up; done
ip address add 10.99.0.1/24 dev here
ip route add 224.0.0.0/4 dev here
until ip link show here | grep -q 'state UP'; do sleep 0.1; done`
const GENERATED = /\/(node_modules|\.next|\.svelte-kit|build|dist|package-lock\.json)$/

const PAGES = 'lib/docs/getting-started'
/** The other major version of an example. Each name is that of the example, and the version. */
const OTHER_MAJORS: Readonly<Record<string, Record<string, string>>> = {
  next15: { next: '15.5.31' },
  sveltekit2: { '@sveltejs/kit': '2.70.4', '@sveltejs/adapter-node': '5.5.8', typescript: '5.9.3' },
  nestjs12: {
    '@nestjs/common': '12.8.0',
    '@nestjs/core': '12.8.0',
    '@nestjs/platform-express': '12.8.0',
    '@nestjs/platform-socket.io': '12.8.0',
    '@nestjs/testing': '12.8.0',
    '@nestjs/websockets': '12.8.0',
  },
}
/** The files that a project takes from the recipes. */
const RECIPES: Readonly<Record<string, RegExp>> = {
  nuxt: /^(cluster\.mjs|server\/)/,
  tanstack: /^(cluster|with-visit|serve-build|src\/server)\.m?js/,
  h3: /^(cluster|with-visit|serve)\.mjs/,
}
const ALL = 'next15 next nuxt sveltekit sveltekit2 nestjs nestjs12 tanstack h3 hono bun'.split(' ')

const run = promisify(execFile)
const [packed = '', ...chosen] = process.argv.slice(2)

async function check(name: string, cwd: string): Promise<void> {
  const example = name in OTHER_MAJORS ? name.replace(/\d+$/, '') : name
  for (const source of [`examples/${example}`, `test/fixtures/frameworks/${example}`].filter(existsSync)) {
    cpSync(source, cwd, { recursive: true, filter: path => !GENERATED.test(path) })
  }
  writeRecipe(name, cwd)
  setVersions(OTHER_MAJORS[name] ?? {}, join(cwd, 'package.json'))
  await run('npm', ['install', '--no-audit', '--no-fund', resolve(packed)], { cwd })
  const checks = resolve('dist/test/examples/frameworks-checks.js')
  await run('unshare', [...ISOLATED, 'bash', '-ec', `${NETWORK}\nnode "$0" ${name}`, checks], { cwd })
}

function setVersions(versions: Record<string, string>, file: string): void {
  const manifest = JSON.parse(readFileSync(file, 'utf8'), (key, value) => versions[key] ?? value)
  writeFileSync(file, JSON.stringify(manifest, null, 2))
}

/** Each block of a recipe names its file in its first line. */
function writeRecipe(name: string, cwd: string): void {
  for (const { code } of blocksOf(PAGES, 'more-frameworks.md')) {
    const named = /^\/\/ (.+)/.exec(code)?.[1] ?? ''
    if (!RECIPES[name]?.test(named)) continue
    const file = name === 'nuxt' ? named.replace(/^cluster/, 'server/cluster') : named
    mkdirSync(dirname(join(cwd, file)), { recursive: true })
    writeFileSync(join(cwd, file), code)
  }
}

async function work(names: string[], folder: string): Promise<void> {
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    try {
      await check(name, join(folder, name))
      console.log(`ok at ${Math.round(process.uptime())} s: ${name}`)
    } catch (error) {
      console.log(`FAILED: ${name}\n${(error as { stderr?: string }).stderr ?? error}`)
      process.exitCode = 1
    }
  }
}

/** Each block of code in a page must equal the file that is linked above it. */
function comparePage(page: string): void {
  const links = readFileSync(join(PAGES, page), 'utf8').matchAll(/\]\(([^)]+)\):\n\n```/g)
  assert.deepEqual(
    blocksOf(PAGES, page).flatMap(({ language, code }) => (language === 'console' ? [] : code)),
    [...links].map(([, file = '']) => readFileSync(join(PAGES, file), 'utf8')),
  )
}

for (const page of ['nextjs.md', 'sveltekit.md', 'nestjs.md']) comparePage(page)
if (spawnSync('unshare', [...ISOLATED, 'ip', 'link', 'add', 'type', 'veth']).status === 0) {
  const folder = mkdtempSync(join(tmpdir(), 'frameworks-'))
  process.on('exit', () => rmSync(folder, { recursive: true }))
  const names = chosen.length > 0 ? chosen : ALL
  await Promise.all([work(names, folder), work(names, folder)])
} else console.log('SKIP: namespaces cannot be made here')
