import { Buffer } from 'node:buffer'
import { InvalidOptionError } from '../../base/errors.js'
import {
  accepted,
  checkNames,
  custom,
  flag,
  isBlock,
  type OptionRule,
  oneOf,
  portNumber,
  resolve,
  text,
  wholeNumber,
} from '../../base/options.js'
import { isAddress, isWildcard } from '../../channel/membership/address-text.js'
import type { JavaNumberType } from './java/classes.js'
import type { PrincipalOf } from './sessions/attributes.js'
import type { TomcatHomeOptions, TomcatInterceptor, TomcatStaticMember } from './tomcat-options.js'
import type { ChainLink } from './tribes/chain.js'
import type { Encryption } from './tribes/encrypt.js'
import type { ListedMember } from './tribes/static-members.js'
import type { TribesSettings } from './tribes/tribes-channel.js'

/** The options of `tomcatHome`, checked and with their defaults. */
export interface TomcatSettings extends TribesSettings {
  /** The name of the context in messages. */
  readonly context: string
  readonly cookie: { readonly name: string; readonly path: string; readonly domain: string | undefined }
  readonly types: ReadonlyMap<string, JavaNumberType>
  readonly principalOf: PrincipalOf | undefined
  readonly leaving: boolean
  readonly catchUpMs: number
  readonly stateTransferTimeoutMs: number
}

const optional = (expected: string, test: (value: string) => boolean): OptionRule<string | undefined> =>
  custom<string | undefined>(undefined, expected, value => typeof value === 'string' && test(value))
const isHost = (value: string): boolean =>
  (URL.canParse(`tcp://[${value}]`) || /^[\w.-]+$/.test(value)) && !isWildcard(value)
const HOST = optional('an address or a name that other members can reach', isHost)
const DOMAIN = optional(
  'up to 1,000 Latin-1 characters',
  value => value.length <= 1_000 && !/[\u0100-\uffff]/.test(value),
)
const NUMBER_TYPE = oneOf('int', 'byte', 'short', 'int', 'long', 'float', 'double')
const INTERCEPTOR = oneOf('gzip', 'gzip', 'encrypt', 'fragmentation', 'domainFilter', 'staticMembership')
const ALGORITHM = /^AES\/(?:(GCM)\/NoPadding|(CBC|CFB|OFB)\/PKCS5Padding)$/i
/** For each line of Tomcat, the first releases that encrypt a timestamp and that use GCM by default. */
const SINCE: Readonly<Record<string, readonly [number, number]>> = {
  '9.0': [119, 121],
  '10.1': [56, 58],
  '11.0': [23, 25],
}

const RULES = {
  context: text('', /^(\/.*|##.+)?$/, "the path of the web application, such as '/shop', or '' for the root"),
  contextName: optional('a text', value => value.length <= 1_000),
  version: optional("the version of the Tomcats, such as '10.1.60'", value => /^\d+\.\d+\.\d+/.test(value)),
  membership: {
    service: oneOf('multicast', 'multicast', 'static', 'staticInterceptor'),
    dns: optional("a name and a port, such as 'shop:4000'", value => /^[\w.-]+:[1-9]\d{0,4}$/.test(value)),
    members: custom<readonly TomcatStaticMember[]>([], 'a list of { host, port, uniqueId }', Array.isArray),
    address: text('228.0.0.4', /^(2(2[4-9]|3\d)(\.\d+){3}|ff[\da-f:]+)$/i, 'a multicast address'),
    port: portNumber(45_564, 1),
    bind: optional('an IP address', isAddress),
    ttl: wholeNumber(1, 0, 255),
    frequency: wholeNumber(500, 10, 60_000),
    dropTime: wholeNumber(3_000, 100, 3_600_000),
    domain: DOMAIN,
  },
  receiver: { address: HOST, port: portNumber(4_400, 0), autoBind: wholeNumber(100, 0, 10_000) },
  interceptors: custom<readonly TomcatInterceptor[]>([], "a list such as [{ type: 'gzip' }]", Array.isArray),
  cookie: {
    name: text('JSESSIONID', /^[\w!#$%&'*+.^`|~-]+$/, 'a name that a cookie may have'),
    path: optional("a path that begins with '/'", value => value.startsWith('/')),
    domain: optional('a host name', isHost),
  },
  types: custom<Readonly<Record<string, JavaNumberType>>>({}, "an object such as { userId: 'long' }", isBlock),
  principalOf: custom<PrincipalOf | undefined>(undefined, 'a function', value => typeof value === 'function'),
  serverXml: custom<unknown>(undefined, 'from fromServerXml', value => isBlock(value) && Array.isArray(value['notes'])),
  leaving: flag(false),
  catchUpMs: wholeNumber(250, 0, 60_000),
  stateTransferTimeoutMs: wholeNumber(60_000, 1, 3_600_000),
  maxMessageBytes: wholeNumber(512 * 2 ** 20, 2 ** 16, 2 ** 31 - 1),
}

type ValuesOf<Rules> = { [Name in keyof Rules]: Rules[Name] extends OptionRule<infer T> ? T : ValuesOf<Rules[Name]> }

/** Checks the options. Throws an InvalidOptionError. */
export function settingsOf(options: TomcatHomeOptions): TomcatSettings {
  const { contextName, version, interceptors, membership, cookie, types, ...rest } = resolve<ValuesOf<typeof RULES>>(
    RULES as never,
    options as never,
  )
  accepted(RULES.context, options?.context, 'context')
  const context = rest.context.replace(/\/$/, '')
  const listed = listOf(membership)
  const port = listed?.kind === 'dns' ? listed.members[0]?.port : undefined
  if (port !== undefined && options.receiver?.port !== undefined && rest.receiver.port !== port)
    throw new InvalidOptionError(
      'receiver.port',
      `${port}, because Tomcats that use DNS expect their own port`,
      rest.receiver.port,
    )
  for (const [path, type] of Object.entries(types)) accepted(NUMBER_TYPE, type, `types.${path}`)
  const chain = interceptors.flatMap((one, at) => linkOf(one, `interceptors[${at}].`, version))
  const onlyDomain = interceptors.find(one => one.type === 'domainFilter')?.domain
  return {
    ...rest,
    receiver: { ...rest.receiver, port: port ?? rest.receiver.port },
    context: contextName ?? `localhost#${context}`,
    membership: { ...membership, domain: membership.domain ?? onlyDomain ?? '' },
    listed,
    chain,
    onlyDomain,
    cookie: { ...cookie, path: cookie.path ?? (encodeURI(context.replace(/##.*/, '')) || '/') },
    types: new Map(Object.entries(types)),
  }
}

function listOf({ service, members, dns }: ValuesOf<typeof RULES>['membership']): TribesSettings['listed'] {
  if (dns !== undefined) {
    if (service !== 'static' || members.length > 0)
      throw new InvalidOptionError('membership.dns', "set only with the service 'static', and without members", dns)
    const [host = '', port] = dns.split(':')
    return {
      kind: 'dns',
      members: [{ host, port: accepted(portNumber(1, 1), Number(port), 'membership.dns') as number, uniqueId: '' }],
    }
  }
  if ((service === 'multicast') !== (members.length === 0)) {
    throw new InvalidOptionError(
      'membership.members',
      "set if and only if the service is 'static' or 'staticInterceptor'",
      members,
    )
  }
  if (service === 'multicast') return undefined
  return { kind: service === 'static' ? 'service' : 'interceptor', members: members.map(listedOf) }
}

function listedOf(member: TomcatStaticMember, at: number): ListedMember {
  const path = `membership.members[${at}].`
  checkNames(member, ['host', 'port', 'uniqueId'], path)
  const { host, port, uniqueId = '0'.repeat(32) } = member
  accepted(HOST, host, `${path}host`)
  accepted(text('', /^[\da-f]{32}$/i, '32 hex digits'), uniqueId, `${path}uniqueId`)
  return { host, port: accepted(portNumber(1, 1), port, `${path}port`) as number, uniqueId }
}

function linkOf(interceptor: TomcatInterceptor, path: string, version: string | undefined): ChainLink[] {
  accepted(INTERCEPTOR, interceptor?.type, `${path}type`)
  const { type } = interceptor
  checkNames(
    interceptor,
    ['type', ...(type === 'encrypt' ? ['key', 'algorithm'] : type === 'domainFilter' ? ['domain'] : [])],
    path,
  )
  if (type === 'encrypt') return [encryptionOf(interceptor, path, version)]
  if (type !== 'domainFilter') return [type]
  accepted(DOMAIN, interceptor.domain, `${path}domain`)
  return []
}

function encryptionOf(
  { key, algorithm }: TomcatInterceptor & { type: 'encrypt' },
  path: string,
  version: string | undefined,
): Encryption {
  if (typeof key !== 'string' || !/^(0x)?([\da-f]{16}){2,4}$/i.test(key.trim())) {
    // The message must not contain the key.
    throw new InvalidOptionError(
      `${path}key`,
      '32, 48 or 64 hex digits',
      typeof key === 'string' ? `${key.length} characters` : typeof key,
    )
  }
  if (version === undefined) {
    throw new InvalidOptionError(
      'version',
      "that of the Tomcats, such as '10.1.60', because their encryption depends on it",
      version,
    )
  }
  const [major = 0, minor, patch = 0] = version.split('.').map(part => Number.parseInt(part, 10))
  const [hasTimestamp = false, isGcm] = SINCE[`${major}.${minor}`]?.map(first => patch >= first) ?? [
    major >= 11,
    major >= 11,
  ]
  const match = ALGORITHM.exec(algorithm ?? (isGcm ? 'AES/GCM/NoPadding' : 'AES/CBC/PKCS5Padding'))
  if (match === null) {
    throw new InvalidOptionError(
      `${path}algorithm`,
      'AES/GCM/NoPadding, or AES with CBC, CFB or OFB and PKCS5Padding',
      algorithm,
    )
  }
  const mode = (match[1] ?? match[2])?.toLowerCase() as Encryption['mode']
  return { key: Buffer.from(key.trim().replace(/^0x/i, ''), 'hex'), mode, hasTimestamp }
}
