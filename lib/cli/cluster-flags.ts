import { InvalidOptionError } from '../base/errors.js'
import { parseAddress } from '../channel/membership/address-text.js'
import type { ClusterOptions } from '../cluster/cluster-options.js'
import { type AnyValues, type Flags, UsageError, type Values } from './command.js'
import { commandSecrets } from './secret-file.js'
import type { Terminal } from './terminal.js'

/** Which group it is, and how to find its members. All commands have these. */
export const GROUP_FLAGS = {
  group: { value: 'NAME', about: 'Name of the group. Default: tribeline', sets: 'group' },
  'secret-file': {
    value: 'FILE',
    about: 'File with the secret of the group. Default: the variable CLUSTER_SECRET, if it is set',
  },
  member: {
    value: 'HOST:PORT',
    multiple: true,
    about: 'Addresses of other members, with commas. One that runs is enough',
    sets: 'membership.members',
  },
  dns: {
    value: 'NAME:PORT',
    multiple: true,
    about: 'DNS name that leads to the members. Without a port: a name with SRV records',
    sets: 'membership.dns',
  },
  multicast: {
    value: 'ADDRESS:PORT',
    about: 'Where members send heartbeats. Default: 228.0.0.4:45564, or no multicast with --member or --dns',
  },
  interface: {
    value: 'ADDRESS',
    about: 'IPv4 address of the network interface for multicast',
    sets: 'membership.bind',
  },
  'tls-key': { value: 'FILE', about: 'Private key, if the members use certificates', sets: 'tls.key' },
  'tls-cert': { value: 'FILE', about: 'The certificate for it', sets: 'tls.cert' },
  'tls-ca': { value: 'FILE', about: 'CA that signed the certificates of all members', sets: 'tls.ca' },
} as const

/** Where a member listens. */
export const RECEIVER_FLAGS = {
  address: {
    value: 'ADDRESS',
    about: 'Address to listen on for the other members. Default: the listed one, or the first',
    sets: 'receiver.address',
  },
  port: {
    value: 'PORT',
    about: 'Port to listen on for the other members. Default: 4000, or the next free one',
    sets: 'receiver.port',
  },
  announce: {
    value: 'HOST[:PORT]',
    about: 'Where other members reach this one, if it is not where it listens',
    sets: 'receiver.announce',
  },
} as const

/**
 * The options for `createCluster` that follow from the command line.
 *
 * @throws {UsageError} if a file cannot be used. The library checks the values itself; see {@link explained}
 */
export function clusterOptionsOf(flags: Flags, values: Values<typeof GROUP_FLAGS>, terminal: Terminal): ClusterOptions {
  const options: Record<string, unknown> = {}
  const set = (path: string, value: unknown): void => {
    const [block = '', name] = path.split('.')
    options[block] = name === undefined ? value : { ...(options[block] as object), [name]: value }
  }
  for (const [name, { sets, value: kind = '' }] of Object.entries(flags)) {
    const value = (values as AnyValues)[name]
    const isNumber = NUMERIC.has(kind) && typeof value === 'string' && /^\d{1,15}$/.test(value)
    if (sets !== undefined && value !== undefined) set(sets, isNumber ? Number(value) : value)
  }
  const { member, dns, multicast, interface: bind } = values
  if (multicast !== undefined) {
    const { host, port } = parseAddress(multicast) ?? { host: multicast, port: undefined }
    set('membership.address', host)
    if (port !== undefined) set('membership.port', port)
  }
  if ((multicast ?? bind) !== undefined) set('membership.service', 'multicast')
  else if ((member ?? dns) !== undefined) set('membership.service', 'static')
  const secrets = commandSecrets(values['secret-file'], terminal)
  if (secrets !== undefined) set('secret', secrets)
  return options
}

/** Runs something that checks the options of the library, and names the command line's option if one is refused. */
export async function explained<T>(flags: Flags, run: () => T | Promise<T>): Promise<T> {
  try {
    return await run()
  } catch (error) {
    if (!(error instanceof InvalidOptionError)) throw error
    const { option, message } = error
    const path = option.replace(/\[\d+\]$/, '')
    const name = FLAGS_OF[path] ?? Object.keys(flags).find(one => flags[one]?.sets === path)
    throw name === undefined ? error : new UsageError(message.replace(`Option ${option}`, `--${name}`))
  }
}

/** Options that do not follow directly from one on the command line. */
const FLAGS_OF: Readonly<Record<string, string>> = {
  secret: 'secret-file',
  membership: 'member',
  persist: 'disk',
  'sessions.storage': 'disk',
  'membership.address': 'multicast',
  'membership.port': 'multicast',
}

/** All other values stay text, because a name can consist of digits. */
const NUMERIC: ReadonlySet<string> = new Set(['PORT', 'COUNT', 'NUMBER'])
