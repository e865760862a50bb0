/** Holds the manual against the code, in both directions. What exists only as a type is read from the sources as text. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { adminHandler } from '../../lib/admin/index.js'
import { resolve } from '../../lib/base/options.js'
import { WARNINGS } from '../../lib/base/warnings.js'
import { RECORDS } from '../../lib/cluster/cluster-log.js'
import { resolveClusterOptions } from '../../lib/cluster/cluster-options.js'
import { TIME_RULES } from '../../lib/cluster/sessions-options.js'
import { resolveRebalance } from '../../lib/http/balance/options.js'
import session from '../../lib/http/express-session.js'
import { clusterSession, type RouteCookieOptions } from '../../lib/http/index.js'
import { StoredSessions } from '../../lib/http/stores/stored-sessions.js'
import {
  type Cluster,
  compress,
  createChannel,
  createCluster,
  dispatch,
  type RpcRequestOptions,
  type TopicSendOptions,
  tcpFailureDetector,
  throughput,
} from '../../lib/index.js'
import { createAjpServer } from '../../lib/integrations/ajp/index.js'
import { signFile, startDeployer } from '../../lib/integrations/deploy/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { ThrottlerStorageTribeline } from '../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimitStore } from '../../lib/integrations/limiters/rate-limit.js'
import { type PostgresHomeOptions, postgresHome } from '../../lib/integrations/postgres/index.js'
import { connectRedisLayout, type RedisHomeOptions, redisHome } from '../../lib/integrations/redis/index.js'
import { fromServerXml, tomcatHome } from '../../lib/integrations/tomcat/index.js'
import { diskStorage } from '../../lib/storage/disk/index.js'
import { PLACEMENT_DEFAULTS } from '../../lib/storage/placement/placement-options.js'
import { SimCluster } from '../../lib/testing/index.js'
import { manualPages } from '../examples/manual-blocks.js'
import { filesBelow } from '../helpers/files-below.js'

/** A row of a table: its cells, by the titles of the columns. */
type Row = Readonly<Record<string, string>>

const root = fileURLToPath(new URL('../../../', import.meta.url))
const sources = files('lib', '.ts')
  .filter(path => !path.includes('/generated/'))
  .map(path => ({ path, text: read(path) }))
const code = sources.map(({ text }) => text).join('\n')

// Events, errors and warnings

const REFERENCE = 'events-and-errors.md'
/** The headings under which the events of each emitter stand. */
const EMITTERS: Readonly<Record<string, readonly string[]>> = {
  ClusterEvents: ['Cluster and channel', 'Cluster'],
  ChannelEvents: ['Cluster and channel', 'Channel'],
  SessionEvents: ['Sessions'],
  UsersEvents: ['Users'],
  ReplicatedMapEvents: ['Map'],
  PresenceEvents: ['Presence'],
  LeaderEvents: ['Leader'],
  PubSubEvents: ['Pub/sub'],
  RebalanceEvents: ['Rebalancer'],
  DeployerEvents: ['Deployer'],
}
/** Events that the library emits on Node's own servers, sockets and process. */
const NODE_EVENTS = ['connection', 'timeout', 'warning']

test('the manual has the events of each emitter, and no others', t => {
  const types = found(code, /Emitter<(?!Events\b)(\w+)/g)
  t.deepEqual(types, Object.keys(EMITTERS).toSorted())
  for (const [type, headings] of Object.entries(EMITTERS)) {
    const [body = ''] = found(code, new RegExp(`^export interface ${type}(?:<\\w+>)? \\{$(.*?)^\\}`, 'gms'))
    const listed = headings.flatMap(heading => column(rows(REFERENCE, heading), 'Event'))
    t.true(listed.length > 0, type)
    t.deepEqual(listed.toSorted(), found(body, /^ {2}(?:readonly )?'?([\w:-]+)'?\??:/gm), type)
  }
  const headings = new Set(Object.values(EMITTERS).flat())
  t.deepEqual(found(section(REFERENCE, 'Events'), /^### (.+)/gm), [...headings].toSorted())
})

test('an emitter without types emits no event that the manual lacks', t => {
  const listed = [...column(rows(REFERENCE, 'Events'), 'Event'), ...NODE_EVENTS]
  t.deepEqual(without(found(code, /\.emit\(\s*'(?!TRIBELINE_)([^']+)'/g), listed), [])
})

test('the manual has all error codes with their classes, and no others', t => {
  const subclasses = [...code.matchAll(/class (\w+) extends TribelineError \{$(.*?)^\}/gms)].map(
    ([, name, body = '']) => [found(body, /super\(\s*'(\w+)'/g).join(), name, body] as const,
  )
  const direct = [...code.matchAll(/new TribelineError\(\s*'?(\w+)(.*?)\)$/gms)].map(
    ([, id, rest = '']) => [id, 'TribelineError', rest] as const,
  )
  const raised = [...subclasses, ...direct].map(
    ([id, name, text]) => `\`${id}\` \`${name}\` ${text.includes('retriable: true') ? 'yes' : 'no'}`,
  )
  const listed = rows(REFERENCE, 'Errors').map(row => `${row['Code']} ${row['Class']} ${row['Retriable']}`)
  t.deepEqual(listed.toSorted(), [...new Set(raised)].toSorted())
})

test('each class of an error in the manual is exported', t => {
  const entries = sources.filter(({ path }) => /\/index\.ts$|^lib\/base\/errors\.ts$/.test(path))
  const exported = found(entries.map(({ text }) => text).join('\n'), /(?<!type )\b(\w+Error)\b/g)
  t.deepEqual(without(column(rows(REFERENCE, 'Errors'), 'Class'), exported), [])
})

test('the manual has all warnings and log records, and no others', t => {
  t.deepEqual(column(rows(REFERENCE, 'Warnings'), 'Code').toSorted(), Object.keys(WARNINGS).toSorted())
  t.deepEqual(
    rows('monitoring.md', 'Logs')
      .map(row => `${row['Code']} ${row['Level']}`)
      .toSorted(),
    Object.entries(RECORDS)
      .map(([name, level]) => `\`${name}\` ${level}`)
      .toSorted(),
  )
  const codes = Object.keys({ ...WARNINGS, ...RECORDS, TRIBELINE_MODE: 'a variable' }).toSorted()
  t.deepEqual(found(code, /'(TRIBELINE_\w+)'/g), codes, 'each one is raised')
  t.deepEqual(without(found(files('lib', '.md').map(read).join('\n'), /(TRIBELINE_\w+)/g), codes), [], 'in any page')
})

test('each event, error and warning has a cause and says what to do', t => {
  const all = ['Events', 'Errors', 'Warnings'].flatMap(heading => rows(REFERENCE, heading))
  t.deepEqual(
    all.filter(row => !row['Cause'] || !row['What to do']),
    [],
  )
})

// Options

/** A function that takes options, and the place of their tables. */
interface Subject {
  readonly page: string
  readonly headings: readonly string[]
  /** Its rows on another page. */
  readonly further?: readonly Row[]
  /** Its name in the column "Of", if it shares a table. */
  readonly of?: string
  /** Passes options to the function, which lists the names that it knows if one is unknown. */
  readonly call?: (options: never) => unknown
  /** Options that are blocks of further options. */
  readonly blocks?: readonly string[]
  /** Names that the function does not list. */
  readonly more?: readonly string[]
  /** Names that it lists, but that the page leaves to another table. */
  readonly elsewhere?: () => readonly string[]
  /** The folder of lib that has its rules. The defaults are read there. */
  readonly rules?: string
}

const secret = 'a secret for the manual'
let cluster: Cluster
const withCluster = (options: object): never => ({ cluster, ...options }) as never
const at = (page: string, ...headings: string[]): Pick<Subject, 'page' | 'headings'> => ({ page, headings })
/** For functions without a list of names: the compiler checks this one. */
const namesOf = <Options>(names: Record<keyof Options, 0>): string[] => Object.keys(names)
const interceptor = (of: string, call: (options: never) => unknown): Subject => ({
  ...at('options.md', 'Interceptors'),
  of,
  call,
  rules: 'channel/interceptors',
})
const inGuide =
  (page: string, heading: string) =>
  (of: string, rest: Omit<Subject, 'page' | 'headings'>): Subject => ({ ...at(page, heading), of, ...rest })
const ofMaps = inGuide('shared-state.md', 'Maps')
const ofCounters = inGuide('rate-limits.md', 'Options')
const ofPresence = inGuide('presence.md', 'Options')

const CLUSTER: Subject = {
  ...at('options.md', 'What most applications need', 'createCluster'),
  further: rows('lib/replication/README.md', 'Fine-tuning'),
  // It checks the same options as createCluster, and starts nothing.
  call: (options: object) => createChannel({ secret, ...options }),
  blocks: ['membership', 'receiver', 'sender', 'sessions', 'users', 'rebalance', 'replication'],
}
const MIDDLEWARE: Subject = {
  ...at('options.md', 'Middleware'),
  call: options => clusterSession(withCluster(options)),
  blocks: ['cookie', 'signOn'],
  rules: 'http',
}
const SUBJECTS: Readonly<Record<string, Subject>> = {
  createCluster: CLUSTER,
  'the middleware': MIDDLEWARE,
  'the stores': { ...at('options.md', 'Stores'), call: options => new StoredSessions(withCluster(options)) },
  routeCookie: {
    ...at('options.md', 'routeCookie'),
    more: namesOf<RouteCookieOptions>({
      ...{ cluster: 0, secret: 0, name: 0, cookie: 0, routeCookie: 0, seenCookie: 0 },
      ...{ catchUpMs: 0, filter: 0, onMoved: 0, onError: 0, stats: 0 },
    }),
  },
  'tribeline/express-session': {
    ...at('express.md', 'Options'),
    call: options => session(withCluster(options)),
    more: ['store'],
    elsewhere: () => [...documented(MIDDLEWARE).keys()],
  },
  'cluster.drain': { ...at('options.md', 'cluster.drain'), call: options => cluster.drain(options), rules: 'cluster' },
  createAjpServer: {
    ...at('options.md', 'createAjpServer'),
    call: options => createAjpServer(() => {}, options),
    rules: 'integrations/ajp',
  },
  compress: interceptor('compress', compress),
  dispatch: interceptor('dispatch', dispatch),
  tcpFailureDetector: interceptor('tcpFailureDetector', tcpFailureDetector),
  throughput: interceptor('throughput', throughput),
  adminHandler: { ...at('dashboard.md', 'Options'), call: options => adminHandler(cluster, options) },
  diskStorage: { ...at('disk.md', 'Options'), call: diskStorage, rules: 'storage/disk' },
  redisHome: {
    ...at('redis.md', 'Options'),
    call: (options: object) => redisHome({ client: unconnectedClient(), ...options }),
    more: ['client', 'reads'] satisfies (keyof RedisHomeOptions)[],
    rules: 'integrations/redis',
  },
  postgresHome: {
    ...at('postgres.md', 'Options'),
    call: (options: object) => postgresHome({ pool: { connect() {}, Client() {} } as never, ...options }),
    more: ['pool', 'reads'] satisfies (keyof PostgresHomeOptions)[],
    rules: 'integrations/database',
  },
  tomcatHome: {
    ...at('tomcat.md', 'tomcatHome'),
    call: tomcatHome,
    blocks: ['membership', 'receiver', 'cookie'],
    rules: 'integrations/tomcat',
  },
  fromServerXml: { ...at('tomcat.md', 'fromServerXml'), call: options => fromServerXml('server.xml', options) },
  startDeployer: { ...at('file-distribution.md', 'Options'), of: 'startDeployer', call: startDeployer },
  signFile: { ...at('file-distribution.md', 'Options'), of: 'signFile', call: options => signFile('file', options) },
  'topic.send': {
    ...at('channel.md', 'Options'),
    of: 'send',
    more: namesOf<Omit<TopicSendOptions, 'rest'>>({ to: 0, ack: 0, copies: 0, timeoutMs: 0, key: 0, bulk: 0 }),
  },
  'rpc.request': {
    ...at('channel.md', 'Options'),
    of: 'request',
    more: namesOf<RpcRequestOptions>({ to: 0, mode: 0, timeoutMs: 0, signal: 0 }),
  },
  'cluster.map': ofMaps('map', { call: options => cluster.map('other', options) }),
  'map.set': ofMaps('set', { call: options => cluster.map('map').set('key', 1, options) }),
  'map.setAcked': ofMaps('setAcked', { call: options => cluster.map('map').setAcked('key', 1, options) }),
  'map.deleteAcked': ofMaps('deleteAcked', { call: options => cluster.map('map').deleteAcked('key', options) }),
  'cluster.counters': ofCounters('counters', { call: options => cluster.counters('other', options) }),
  'counters.add': ofCounters('add', {
    call: (options: object) => cluster.counters('hits').add('key', 1, { windowMs: 1_000, ...options }),
  }),
  'cluster.presence': ofPresence('presence', { call: options => cluster.presence('other', options) }),
  'presence.track': ofPresence('track', { call: options => cluster.presence('online').track('key', 1, options) }),
  'cluster.leader': inGuide('leaders.md', 'Choosing a quorum')('leader', {
    call: options => cluster.leader('other', options),
  }),
  KeyvTribeline: inGuide('caches.md', 'Options')('KeyvTribeline', { call: options => new KeyvTribeline(options) }),
  RateLimitStore: ofCounters('RateLimitStore', { call: options => new RateLimitStore(options) }),
  ThrottlerStorageTribeline: ofCounters('RateLimitStore', { call: options => new ThrottlerStorageTribeline(options) }),
}
/** Options of createCluster whose default the manual gives in words. */
const IN_WORDS = new Set([
  'name',
  'membership.members',
  'membership.dns',
  'sessions.exclude',
  'sessions.isAnonymous',
  'sessions.application',
  'sessions.shared',
  'sessions.location',
  'sessions.replicationGroup',
  'sessions.backupGroup',
])

test.before(async () => {
  const sim = new SimCluster({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, runtime, secret }) })
  cluster = (await sim.started('a'))[0] as Cluster
})

for (const [title, subject] of Object.entries(SUBJECTS)) {
  test(`the manual has the options of ${title}, and no others`, async t => {
    const { blocks = [], more = [], rules } = subject
    const table = documented(subject)
    const top = await knownNames(subject, { unknown: 1 })
    const inner = await Promise.all(
      blocks.map(async block => (await knownNames(subject, { [block]: { unknown: 1 } })).map(one => `${block}.${one}`)),
    )
    const known = without([...top, ...more, ...inner.flat()], blocks)
    const listed = without([...table.keys()], blocks)
    t.true(known.length > 0)
    t.deepEqual(without(known, [...listed, ...(subject.elsewhere?.() ?? [])]), [], 'missing')
    t.deepEqual(without(listed, known), [], 'invented')
    if (rules === undefined) return
    const compared = [...table]
      .map(([option, shown]) => ({ option, shown, written: defaultsIn(rules, option.replace(/.*\./, '')) }))
      // A default with a space is given in words.
      .filter(({ shown, written }) => written.length > 0 && !shown.includes(' '))
    t.true(compared.length > 0)
    t.deepEqual(
      compared.filter(({ shown, written }) => !written.includes(shown)),
      [],
    )
  })
}

test('the manual has the defaults of createCluster', t => {
  const { channel, replication, sessions, limit, users, quorum = 0 } = resolveClusterOptions({}, 'node')
  const { interceptors: _interceptors, security: _security, ...plain } = channel
  const { rules: _rules, ...tuning } = replication
  const spread = { ...sessions, ...limit, ...PLACEMENT_DEFAULTS, ...resolve(TIME_RULES, {}), quorum }
  const all = defaults({ ...plain, replication: tuning, sessions: spread, users, rebalance: resolveRebalance({}) })
  const table = documented(CLUSTER)
  const others = [
    'codec',
    'secret',
    'tls',
    'plain',
    'interceptors',
    'logger',
    'mode',
    'persist',
    'requestQueue',
    'runtime',
  ]
  const objects = ['sessions.home', 'sessions.storage', 'replication.rules']
  t.deepEqual([...table.keys()].toSorted(), [...others, ...objects, ...all.map(([option]) => option)].toSorted())
  for (const [option, fallback] of all) if (!IN_WORDS.has(option)) t.is(table.get(option), String(fallback), option)
})

test('the manual has the options that are given in one cell', async t => {
  for (const [page, before, call] of [
    ['options.md', 'secret: `', (tls: never) => createChannel({ tls })],
    ['options.md', 'pass an object: `', (persist: never) => createChannel({ persist })],
    ['redis.md', '`connectRedisLayout(', connectRedisLayout],
  ] as const) {
    const names = await knownNames({ call }, { unknown: 1 })
    t.true(readPage(page).includes(`${before}{ ${names.join(', ')} }`), `${page}: ${names}`)
  }
})

// Paths

test('the paths in the READMEs of the code exist', t => {
  const pages = ['lib', 'bench'].flatMap(folder => files(folder, 'README.md'))
  const path = /`((?!tribeline\/|\/)[\w.-]*(?:\/[\w./-]*|\w\.(?:ts|mjs|c|proto|json|md)))`/g
  const wrong = pages.flatMap(page =>
    found(read(page), path)
      .filter(name => !existsSync(join(root, dirname(page), name)) && !existsSync(root + name))
      .map(name => `${page}: ${name}`),
  )
  t.deepEqual(wrong, [])
})

test('the paths of this repository in all other pages exist', t => {
  const pages = ['README.md', 'CHANGELOG.md', 'examples/README.md', ...files('lib/docs', '.md')]
  const paths = found(pages.map(read).join('\n'), /[` ]((?:dist\/)?(?:lib|test|bench|examples)\/[\w./-]+)`/g)
  t.deepEqual(
    paths.filter(name => !existsSync(root + name)),
    [],
  )
})

test('the pages that error messages, comments and examples name exist', t => {
  const examples = readdirSync(`${root}examples`).filter(name => /\.(mjs|yaml)$/.test(name))
  const paths = found(code + examples.map(name => read(`examples/${name}`)).join(), /(lib\/docs\/[\w/-]+\.md)/g)
  t.true(paths.length > 0)
  t.deepEqual(
    paths.filter(name => !existsSync(root + name)),
    [],
  )
})

test('the index links to every page', t => {
  const unlisted = manualPages(root).filter(page => !read('lib/docs/README.md').includes(`(${page})`))
  t.deepEqual(unlisted, ['README.md'])
})

test('each group of lib has a README', t => {
  const groups = found(sources.map(({ path }) => path).join('\n'), /^lib\/(\w+)\//gm)
  t.deepEqual(without(groups, found(read('lib/README.md'), /\]\((\w+)\/README\.md\)/g)), [])
})

/** The names that an error lists after an unknown one. */
async function knownNames({ call }: Pick<Subject, 'call'>, options: object): Promise<string[]> {
  if (call === undefined) return []
  try {
    await call(options as never)
  } catch (error) {
    const names = /(?:known names \(|an object of )(.+?)[);]/.exec((error as Error).message)?.[1]
    if (names === undefined) throw error
    return names.split(', ')
  }
  throw new Error(`${JSON.stringify(options)} was accepted`)
}

/** Enough of a client of the package `redis` for the check of the options. */
function unconnectedClient(): never {
  return { duplicate() {}, sendCommand() {}, options: {} } as never
}

/** Every option with its default, as a user writes it. */
function defaults(options: object, prefix = ''): (readonly [option: string, fallback: unknown])[] {
  return Object.entries(options).flatMap(([name, value]) => {
    const isBlock = typeof value === 'object' && value !== null && !Array.isArray(value)
    return isBlock ? defaults(value as object, `${prefix}${name}.`) : [[prefix + name, value] as const]
  })
}

/** The defaults that the rules in a folder of lib have for this name, if they are plain literals and not empty. */
function defaultsIn(folder: string, name: string): string[] {
  const text = sources.flatMap(({ path, text }) => (path.startsWith(`lib/${folder}/`) ? text : [])).join('\n')
  const rule = `\\b${name}(?::| =) (?:wholeNumber|portNumber|positive|flag|oneOf|text|custom)\\(\\s*('[^']+'|[\\d_.]+|true|false)[,)]`
  return found(text, new RegExp(rule, 'gi')).map(value => value.replace(/^'|'$|(?<=\d)_/g, ''))
}

/** The options in the tables of a function, each with its default. In "`a.b`, `.c`", the second name is `a.c`. */
function documented({ page, headings, of, further = [] }: Subject): Map<string, string> {
  const own = [...headings.flatMap(heading => rows(page, heading)), ...further].filter(
    row => 'Option' in row && (of === undefined || column([row], 'Of').includes(of)),
  )
  return new Map(
    own.flatMap(row => {
      const names = column([row], 'Option')
      const block = names[0]?.replace(/\.\w+$/, '')
      const shown = (row['Default'] ?? '').replaceAll('`', '').split(', ')
      return names.map(
        (name, place) => [name.startsWith('.') ? block + name : name, shown[place] ?? shown[0] ?? ''] as const,
      )
    }),
  )
}

/** What the cells of a column have in backticks. */
function column(table: readonly Row[], title: string): string[] {
  return table.flatMap(row => [...(row[title] ?? '').matchAll(/`([^`]+)`/g)].map(([, name = '']) => name))
}

/** The rows of all tables below a heading of the manual. */
function rows(page: string, heading: string): Row[] {
  return (section(page, heading).match(/(^\|.*\n)+/gm) ?? []).flatMap(table => {
    const [titles = [], , ...lines] = table
      .trim()
      .split('\n')
      .map(line => line.split('|').map(cell => cell.trim()))
    return lines.map(cells => Object.fromEntries(titles.map((title, place) => [title, cells[place] ?? ''])))
  })
}

/** The text from a heading to the next one of the same or a higher level. */
function section(page: string, heading: string): string {
  const text = readPage(page)
  const start = [...text.matchAll(/^(#+) (.+)$/gm)].find(([, , title]) => title === heading)
  if (start === undefined) throw new Error(`${page} has no heading "${heading}"`)
  return text.slice(start.index + start[0].length).split(new RegExp(`^#{1,${start[1]?.length}} `, 'm'))[0] ?? ''
}

/** The first group of each match, sorted and without repeats. */
function found(text: string, pattern: RegExp): string[] {
  return [...new Set([...text.matchAll(pattern)].map(([, first = '']) => first))].toSorted()
}

function without(names: readonly string[], others: readonly string[]): string[] {
  return names.filter(name => !others.includes(name))
}

function files(folder: string, ending: string): string[] {
  const names = filesBelow(root + folder)
  return names.filter(name => name.endsWith(ending)).map(name => `${folder}/${name}`)
}

function readPage(name: string): string {
  return read(name.includes('/') ? name : `lib/docs/${manualPages(root).find(page => basename(page) === name)}`)
}

function read(path: string): string {
  return readFileSync(root + path, 'utf8')
}
