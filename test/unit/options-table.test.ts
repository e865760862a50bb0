import { readFileSync } from 'node:fs'
import test from 'ava'
import { PLACEMENT_DEFAULTS } from '../../lib/backends/embedded/placement/placement-options.js'
import { resolveClusterOptions } from '../../lib/cluster/cluster-options.js'
import { resolveDrainOptions } from '../../lib/cluster/drain.js'
import { BACKUP_TIME_DEFAULTS } from '../../lib/cluster/sessions-options.js'
import { createAjpServer } from '../../lib/web/ajp/index.js'
import { REBALANCE_DEFAULTS } from '../../lib/web/balance/options.js'
import { checkSessionOptions } from '../../lib/web/http/requests/session-options.js'
import { StoredSessions } from '../../lib/web/http/stores/stored-sessions.js'
import { oneManager } from '../helpers/session-managers.js'

const manual = readFileSync(new URL('../../../lib/docs/options.md', import.meta.url), 'utf8')

/** Options of replication that no symptom tells a user to change, and those that are for tests. */
const UNDOCUMENTED = new Set(
  [
    'tickMs',
    'digestIntervalMs',
    'seenRangesMax',
    'fetchesMax',
    'donationsMax',
    'chunkBytes',
    'reconcileTimeoutMs',
    'touchFlushMs',
    'granularityMinMs',
    'granularityMaxMs',
    'expirySlackMs',
    'expiryTurnMs',
    'checkTimeoutMs',
    'aloneAfterStallMs',
    'forgetMemberAfterMs',
    'originsMax',
  ].map(name => `replication.${name}`),
)
/** Options whose default the manual gives in words. */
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

/** Every option with its default, as a user writes it. */
function defaults(options: object, prefix = ''): (readonly [option: string, fallback: unknown])[] {
  return Object.entries(options).flatMap(([name, value]) => {
    const isBlock = typeof value === 'object' && value !== null && !Array.isArray(value)
    return isBlock ? defaults(value as object, `${prefix}${name}.`) : [[prefix + name, value] as const]
  })
}

/** The options in the tables below a heading, each with its default. */
function documented(heading: string): Map<string, string> {
  const [, after = ''] = manual.split(`\n## ${heading}\n`)
  const [section = ''] = after.split('\n## ')
  const rows = section.matchAll(/^\| `([\w.]+)`(?: \*)? \| ([^|]+) \|/gm)
  return new Map([...rows].map(([, name = '', fallback = '']) => [name, fallback.replaceAll('`', '')]))
}

/** The names that an error lists after an unknown one. */
async function knownNames(call: () => unknown): Promise<string[]> {
  try {
    await call()
  } catch (error) {
    return /known names \((.+?)\)/.exec((error as Error).message)?.[1]?.split(', ') ?? []
  }
  return []
}

test('options.md has the options of createCluster with their defaults, and no others', t => {
  const { channel, replication, sessions, limit, users } = resolveClusterOptions({}, 'node')
  const { interceptors: _interceptors, security: _security, ...plain } = channel
  const { rules: _rules, ...tuning } = replication
  const spread = { ...sessions, ...limit, ...PLACEMENT_DEFAULTS, ...BACKUP_TIME_DEFAULTS }
  const all = defaults({ ...plain, replication: tuning, sessions: spread, users, rebalance: REBALANCE_DEFAULTS })
  const table = documented('createCluster')
  const expected = all.filter(([option]) => !UNDOCUMENTED.has(option))
  const own = [...table.keys()].filter(name => /^(name|group|codec|secret|tls|plain|\w+\.\w+)$/.test(name))
  t.deepEqual(own.toSorted(), ['codec', 'secret', 'tls', 'plain', ...expected.map(([option]) => option)].toSorted())
  for (const [option, fallback] of expected)
    if (!IN_WORDS.has(option)) t.is(table.get(option), String(fallback), option)
  t.is(all.length, expected.length + UNDOCUMENTED.size, 'each undocumented option exists')
})

const wrong = { unknown: 1 } as never
const calls: readonly [heading: string, call: () => unknown, elsewhere: readonly string[]][] = [
  [
    'Middleware',
    () => checkSessionOptions(wrong),
    ['ack', 'copies', 'ackTimeoutMs', 'detect', 'merge', 'maxLifetime', 'application', 'shared'],
  ],
  [
    'Stores',
    () => new StoredSessions({ sessions: oneManager().sessions, unknown: 1 } as never),
    ['cluster', 'sessions', 'detect', 'merge', 'maxLifetime', 'application', 'shared'],
  ],
  ['cluster.drain', () => resolveDrainOptions(wrong), []],
  ['createAjpServer', () => createAjpServer(() => {}, wrong), []],
]
for (const [heading, call, elsewhere] of calls) {
  test(`options.md has all options under "${heading}"`, async t => {
    const known = await knownNames(call)
    t.true(known.length > 0)
    const table = [...documented(heading).keys()].filter(name => !name.includes('.'))
    t.deepEqual(table.toSorted(), known.filter(name => !elsewhere.includes(name)).toSorted())
  })
}
