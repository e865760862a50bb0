import type { InvalidOptionError } from '../base/errors.js'
import { optionError } from '../base/option-errors.js'
import { isProduction } from '../base/runtime/node-development.js'
import { isLoopback } from '../channel/membership/address-text.js'
import type { ClusterOptions } from './cluster-options.js'

/** An option for which no default is safe. */
type Choice = 'secret' | 'membership' | 'persist'

/** For each such option, the ways to choose. */
export type Alternatives = Readonly<Record<Choice, readonly string[]>>

const RISKS: Readonly<Record<Choice, string>> = {
  secret: 'Without a secret, anybody who reaches the port can join the group and read all sessions.',
  membership:
    'With NODE_ENV=production, name the discovery. Most clouds have no multicast, so each server would stay alone.',
  persist: 'With NODE_ENV=production, name the storage. Without one, a restart of all members logs everybody out.',
}

const OPTION_LINES: Alternatives = {
  secret: [
    'secret: readSecrets(process.env.CLUSTER_SECRET), // make one with: openssl rand -base64 32',
    "secret: readSecrets(process.env.CLUSTER_SECRET), plain: 'accept', // for one deployment, if the group is running without a secret",
    "receiver: { address: '127.0.0.1' }, // if all members run on this host",
    'secret: false, // if nobody else can reach the network',
  ],
  membership: [
    "membership: { service: 'static', dns: 'shop:4000' }, // a name that resolves to all members",
    "membership: { service: 'static', members: ['10.0.0.1:4000', '10.0.0.2:4000'] },",
    "membership: { service: 'multicast' }, // as outside production: for one host, or a network with multicast",
  ],
  persist: [
    "persist: '/var/lib/shop/sessions', // needs the package classic-level",
    'persist: false, // as outside production: the sessions are only in memory',
  ],
}

const DISK_STORAGE =
  "sessions: { storage: diskStorage({ path: '/var/lib/shop/node1' }) }, // from 'tribeline/disk', with one folder for each member"

/** The choices that these options still lack. `isGuest`: the process is a channel without sessions. */
export function missingChoices(options: ClusterOptions, isGuest = false): Choice[] {
  const { mode = 'member', runtime, secret, tls, receiver, membership, persist, sessions } = options
  if (mode === 'standalone' || runtime !== undefined) return []
  const hasSecret = secret === false || Boolean(secret ?? tls) || isLoopback(String(receiver?.address))
  // A database shares and stores the sessions, whatever the members know of each other.
  const mustChoose = isProduction() && sessions?.home === undefined
  const storesSessions = mode === 'member' && !isGuest && sessions?.weight !== 0
  const folder = typeof persist === 'object' ? persist?.path : persist
  const hasStorage = persist === false || isSet(folder) || sessions?.storage !== undefined
  const missing: Choice[] = hasSecret ? [] : ['secret']
  if (mustChoose && !hasDiscovery(membership ?? {})) missing.push('membership')
  if (mustChoose && storesSessions && !hasStorage) missing.push('persist')
  return missing
}

/** `static` without addresses means a single member, unless the addresses were to come from a variable. */
function hasDiscovery(membership: NonNullable<ClusterOptions['membership']>): boolean {
  const { service, dns, members } = membership
  if (isSet(dns) || isSet(members) || service === 'multicast') return true
  const isUnset = ([name, value]: [string, unknown]): boolean =>
    (name === 'dns' || name === 'members') && !(Array.isArray(value) && value.length === 0)
  return service !== undefined && !Object.entries(membership).some(isUnset)
}

function isSet(value: unknown): boolean {
  return /[^\s,]/.test(String(value ?? ''))
}

/** The error for {@link missingChoices}. `given`: the alternatives as flags of a command, in place of lines for the options. */
export function choicesError(
  missing: readonly Choice[],
  { sessions }: ClusterOptions,
  given?: Alternatives,
): InvalidOptionError {
  const needsOwnFolder = sessions?.manager === 'backup' || sessions?.ack === 'stored'
  const persist = needsOwnFolder ? OPTION_LINES.persist.with(0, DISK_STORAGE) : OPTION_LINES.persist
  const lines = given ?? { ...OPTION_LINES, persist }
  const parts = missing.map(one => [`${RISKS[one]} Add one of these:`, ...lines[one]].join('\n  '))
  const text = [
    `Missing options: ${missing.join(', ')}`,
    ...parts,
    'A variable that is unset or empty counts as missing',
  ]
  return optionError(missing[0] as Choice, text.join('\n'))
}
