import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { blocksOf, manualBlocks } from './examples/manual-blocks.js'
import { filesBelow } from './helpers/files-below.js'
import { latestPackages, UPSTREAMS } from './upstream/latest.js'

/** A folder imports only from itself and from folders before it. The files directly in a folder come after its parts. */
const FOLDERS = [
  'base/collections',
  'base',
  'channel/wire',
  'channel/security',
  'channel/membership',
  'channel/transport',
  'channel/pubsub',
  'channel',
  'replication/model',
  'replication/records',
  'replication/messages',
  'replication/copy',
  'replication/invalidation',
  'replication/image',
  'replication/repair',
  'replication',
  'state/election',
  'state/table',
  'state/sync',
  'state/entries',
  'state/counting',
  'state',
  'sessions/contract',
  'sessions/session',
  'sessions/users',
  'http/balance',
  'http/service',
  'http/cookies',
  'http/requests',
  'http/adapters',
  'http/stores',
  'http',
  'storage/placement',
  'storage/disk',
  'storage',
  'admin',
  'cluster',
]
/** These come after `lib/index.ts`, which ends the core. */
const LAST_FOLDERS = ['testing', 'integrations/database', 'integrations', 'cli']
/** The only file that writes to the terminal. */
const TERMINAL = 'lib/cli/terminal.ts'
/** The folders of the channel may import the types of these files. */
const SHARED_TYPES = ['channel/topic', 'channel/group-view', 'channel/membership/member']
const LINE_LENGTH_MAX = 140

/** What protocol code must not name, and what it takes instead. */
const BANNED: readonly (readonly [RegExp, string])[] = [
  [/\bDate\.now\b/, 'clock.wall()'],
  [/\bperformance\.now\b/, 'clock.monotonic()'],
  [/\bset(Timeout|Interval)\b/, 'clock.setTimer()'],
  [/\bsetImmediate\b/, 'clock.soon()'],
  [/\bMath\.random\b|\brandomBytes\b|\brandomUUID\b/, 'random.bytes(), random.uint32()'],
  [/\bconsole\b/, 'debug or diagnostics_channel'],
  [/from 'node:(net|dgram|tls|os|timers(\/promises)?)'/, 'network'],
]

interface Source {
  /** Relative to the root of the repository. */
  readonly path: string
  readonly text: string
  /** Without comments; strings stay. */
  readonly code: string
}

const root = findRoot()
const lib = sources('lib')
const tests = sources('test')

test('a folder imports only from the folders before it', t => {
  const wrong = lib.flatMap(({ path, code }) => {
    const rank = rankOf(path)
    return imports(code).flatMap(({ specifier, typeOnly }) => {
      const target = resolveFrom(path, specifier)
      return target === undefined || mayImport(rank, target, typeOnly) ? [] : [`${path} imports ${target}`]
    })
  })
  t.deepEqual(wrong, [])
})

test('only the command line imports an integration, and they share only the code for databases', t => {
  const integrationOf = (path = ''): string | undefined => /^lib\/integrations\/([^/]+)/.exec(path)?.[1]
  const importers = lib.flatMap(({ path, code }) =>
    imports(code).flatMap(({ specifier }) => {
      const target = integrationOf(resolveFrom(path, specifier))
      const own = integrationOf(path)
      return target === undefined || target === own ? [] : own === undefined ? path.split('/')[1] : `${own} > ${target}`
    }),
  )
  t.deepEqual([...new Set(importers)].toSorted(), ['cli', 'postgres > database', 'redis > database'])
})

test('the administration knows a backend only by its contract', t => {
  const wrong = lib
    .filter(({ path }) => path.startsWith('lib/admin/'))
    .flatMap(({ path, code }) =>
      imports(code).map(({ specifier }) => `${path} imports ${resolveFrom(path, specifier)}`),
    )
    .filter(line => line.includes('imports lib/storage/'))
  t.deepEqual(wrong, [])
})

test('files do not import each other in a circle, not even for types', t => {
  const targets = new Map(
    [...lib, ...sources('bench')].map(({ path, code }) => [
      path.replace(/\.ts$/, ''),
      imports(code).flatMap(({ specifier }) => resolveFrom(path, specifier) ?? []),
    ]),
  )
  // A file is in no circle if it imports none of the files left, or if none of them imports it.
  for (let before = -1; before !== targets.size;) {
    before = targets.size
    for (const [path, imported] of targets) {
      const isImported = [...targets].some(([other, all]) => other !== path && all.includes(path))
      if (!isImported || !imported.some(target => targets.has(target))) targets.delete(path)
    }
  }
  t.deepEqual([...targets.keys()], [])
})

test('time, randomness and the network come from the runtime', t => {
  const free = (path: string): boolean => path.startsWith('lib/base/runtime/node-') || path.startsWith('lib/testing/')
  const wrong = lib
    .filter(({ path }) => !free(path))
    .flatMap(({ path, code }) =>
      BANNED.filter(([pattern]) => pattern.test(code)).map(
        ([pattern, instead]) => `${path}: ${pattern}, use ${instead}`,
      ),
    )
  t.deepEqual(wrong, [])
})

test('only the command line writes to the terminal', t => {
  const wrong = lib.filter(({ path, code }) => path !== TERMINAL && /\bprocess\.std(out|err)\b/.test(code))
  t.deepEqual(
    wrong.map(({ path }) => path),
    [],
  )
})

test('only one file emits process warnings', t => {
  t.deepEqual(
    lib.filter(({ code }) => /\bemitWarning\b/.test(code)).map(({ path }) => path),
    ['lib/base/warnings.ts'],
  )
})

test('no function is written where it is assigned to a request or a response', t => {
  // lib/http/README.md says why. A store sets its own properties only once.
  const assigned = /^ *(?!this\.)\w+(\.\w+|\[\w+\])+ (\?\?)?= (async )?(function\b|(\w+|\(.*\)(: .+)?) =>)/m
  t.regex('  res.end = (...args) => {', assigned)
  t.deepEqual(
    lib.filter(({ path, code }) => path.startsWith('lib/http/') && assigned.test(code)).map(({ path }) => path),
    [],
  )
})

test('every export has a doc comment', t => {
  const wrong = lib.flatMap(({ path, text }) => {
    const lines = text.split('\n')
    return lines.flatMap((line, index) => {
      const name = /^export (?:abstract |async )?(?:class|function\*?|interface|type|const) (\w+)/.exec(line)?.[1]
      return name === undefined || isDocumented(lines, index) ? [] : [`${path}:${index + 1} ${name}`]
    })
  })
  t.deepEqual(wrong, [])
})

test('lines stay short', t => {
  const wide = [...lib, ...tests].flatMap(({ path, text }) =>
    text.split('\n').flatMap((line, index) => (line.length > LINE_LENGTH_MAX ? [`${path}:${index + 1}`] : [])),
  )
  t.deepEqual(wide, [])
})

test('no test is run alone, or skipped except for a feature that the platform lacks', t => {
  const wrong = tests
    .filter(({ code }) => /\btest(\.\w+)*\.(skip|only|failing|todo)\b/.test(code))
    .map(({ path }) => path)
  t.deepEqual(wrong, ['test/helpers/platform.ts'])
})

test('the npm scripts need no POSIX shell', t => {
  const scripts = Object.values<string>(JSON.parse(read('package.json')).scripts)
  t.deepEqual(
    scripts.filter(script => /(^|&& )\w+=|['$`;]|\.sh\b/.test(script)),
    [],
  )
})

test('the nightly job tests the latest release of each upstream in CONTRIBUTING.md, and of each dependency', t => {
  const workflow = read('.github/workflows/ci.yml')
  for (const list of ['packages', 'tests']) t.true(workflow.includes(`dist/test/upstream/latest.js ${list}`), list)
  const installed = latestPackages()
  for (const one of ['socket.io@latest', 'keyv6@npm:keyv@latest', 'cookie@latest']) t.true(installed.includes(one), one)
  // A row without a test file needs a step of its own.
  const hasStep = (name: string): boolean => workflow.includes(`dependencies.${name}=latest`)
  t.deepEqual(
    UPSTREAMS.filter(({ packages, tests }) => tests.length === 0 && !packages.some(hasStep)),
    [],
  )
})

test('links between pages lead to files and headings that exist', t => {
  const pages = [
    'README.md',
    'CHANGELOG.md',
    ...['.github', 'lib', 'examples', 'bench'].flatMap(folder => files(folder, '.md')),
  ]
  const anchors = new Map(pages.map(page => [page, anchorsOf(page)]))
  const wrong = pages.flatMap(page =>
    [...read(page).matchAll(/\]\((?!\w+:)([^)#]*)#?([^)]*)\)/g)].flatMap(([link, file, heading]) => {
      const target = file === '' ? page : new URL(file as string, `file:///${page}`).pathname.slice(1)
      const exists = existsSync(root + target) && (heading === '' || anchors.get(target)?.includes(heading as string))
      return exists ? [] : [`${page}: ${link}`]
    }),
  )
  t.deepEqual(wrong, [])
})

test('programs for users have a secret, but no fixed one, and install no package of our name from a registry', t => {
  const examples = files('examples', '.mjs').map(name => ({ name, code: read(name) }))
  const wrong = [...blocksOf(root, 'README.md'), ...manualBlocks(root), ...examples].filter(
    ({ code }) =>
      /secret\w* ?(:|=|\?\?) ?['"]\w|npm install tribeline/i.test(code) || /createCluster\((?![^)]*secret)/.test(code),
  )
  t.deepEqual(
    wrong.map(({ name }) => name),
    [],
  )
})

/** The headings of a page as links name them, and its explicit anchors. */
function anchorsOf(page: string): string[] {
  const titles = read(page).matchAll(/^#+ (.+)$/gm)
  const headings = [...titles].map(([, title = '']) =>
    title
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )
  return [...headings, ...(read(page).match(/(?<=<a id=")[^"]+/g) ?? [])]
}

function findRoot(): string {
  for (let url = new URL('.', import.meta.url); url.pathname !== '/'; url = new URL('..', url)) {
    const path = fileURLToPath(url)
    if (readdirSync(path).includes('package.json')) return path
  }
  throw new Error('There is no package.json above this test')
}

function sources(folder: string): Source[] {
  return files(folder, '.ts')
    .filter(path => !path.includes('/generated/'))
    .map(path => {
      const text = read(path)
      return { path, text, code: withoutComments(text) }
    })
}

/** The files below a folder whose names end like this. */
function files(folder: string, ending: string): string[] {
  const names = filesBelow(root + folder)
  return names
    .filter(name => name.endsWith(ending) && !/\/(node_modules|\.next)\//.test(name))
    .map(name => `${folder}/${name}`)
}

function read(path: string): string {
  return readFileSync(root + path, 'utf8')
}

function withoutComments(text: string): string {
  return text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/(^|\s)\/\/.*$/gm, '$1')
}

/** The place of the file's folder in `FOLDERS`. */
function rankOf(path: string): number {
  const folder = path.split('/').slice(1, -1).join('/')
  const isIn = (outer: string): boolean => folder === outer || folder.startsWith(`${outer}/`)
  if (LAST_FOLDERS.some(isIn)) return FOLDERS.length + 1 + LAST_FOLDERS.findIndex(isIn)
  // The innermost folder: replication/model stands before replication.
  const rank = FOLDERS.findIndex(isIn)
  return rank >= 0 ? rank : FOLDERS.length
}

function mayImport(rank: number, target: string, typeOnly: boolean): boolean {
  if (typeOnly && rank > FOLDERS.indexOf('base') && SHARED_TYPES.some(shared => target === `lib/${shared}`)) return true
  return rankOf(`${target}.ts`) <= rank
}

function imports(code: string): { specifier: string; typeOnly: boolean }[] {
  const found = code.matchAll(/(import|export)(\s+type)?\s[^'"]*?from\s*'([^']+)'|import\('([^']+)'\)/g)
  return [...found].map(([, , type, specifier, dynamic]) => ({
    specifier: specifier ?? dynamic ?? '',
    typeOnly: type !== undefined || dynamic !== undefined,
  }))
}

/** The path of a relative import, without its ending; undefined for packages. */
function resolveFrom(path: string, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) return undefined
  return new URL(specifier, `file:///${path}`).pathname.slice(1).replace(/\.js$/, '')
}

function isDocumented(lines: readonly string[], index: number): boolean {
  const ignore = lines[index - 1]?.startsWith('// biome-ignore') === true
  const above = lines[index - (ignore ? 2 : 1)]?.trim() ?? ''
  const overload = /^export function (\w+)/.exec(lines[index] ?? '')?.[1]
  return above.endsWith('*/') || (overload !== undefined && above.startsWith(`export function ${overload}`))
}
