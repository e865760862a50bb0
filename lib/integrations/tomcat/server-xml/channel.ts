import { Buffer } from 'node:buffer'
import { InvalidOptionError } from '../../../base/errors.js'
import { printable } from '../bytes.js'
import { settingsOf } from '../settings.js'
import type { TomcatHomeOptions, TomcatInterceptor, TomcatStaticMember } from '../tomcat-options.js'
import { childOf, childrenOf, type Reading } from './reading.js'
import type { Element } from './xml-file.js'

const SEND_OPTIONS = new Map(
  Object.entries({
    byte: 1,
    byte_message: 1,
    use_ack: 2,
    sync: 4,
    synchronized_ack: 4,
    async: 8,
    asynchronous: 8,
    secure: 16,
    udp: 32,
    multicast: 64,
  }),
)
const NOT_TCP = 32 | 64
/** The bits of `channelStartOptions` that start the membership service. */
const MEMBERSHIP = 12
/** They change no bytes and drop nothing. */
const HARMLESS = [
  'MessageDispatchInterceptor',
  'TcpFailureDetector',
  'TcpPingInterceptor',
  'ThroughputInterceptor',
  'SimpleCoordinator',
]
/** The variable from which a Tomcat takes the name of its members. */
const DNS_NAME = 'DNS_MEMBERSHIP_SERVICE_NAME'
const REFUSED = ['OrderInterceptor', 'TwoPhaseCommitInterceptor', 'NonBlockingCoordinator']

type Membership = NonNullable<TomcatHomeOptions['membership']>

/** Reads `channelSendOptions`. */
export function sendOptionsOf(reading: Reading, cluster: Element): number {
  const name = 'channelSendOptions'
  const text = reading.text(cluster, name)?.trim() ?? '8'
  const bitOf = (word: string): number =>
    SEND_OPTIONS.get(word.trim()) ??
    reading.error(cluster, `${name} has the unknown name "${printable(word.trim())}"`, name) ??
    0
  const options = /^\d+$/.test(text) ? Number(text) : text.split(',').reduce((bits, word) => bits | bitOf(word), 0)
  if ((options & NOT_TCP) !== 0)
    reading.error(cluster, `${name} is ${options}, but Node takes messages only over TCP`, name)
  else if (options !== 6) reading.note(cluster, `${name} is ${options}. Unless it is 6, Node may see old values`)
  return options
}

/** Reads how the members find each other, and what changes their messages. */
export function channelOf(
  reading: Reading,
  cluster: Element,
  version: string | undefined,
): { membership: Membership; interceptors: TomcatInterceptor[] } {
  const channel = childOf(cluster, 'Channel')
  /** Lets the rules of `tomcatHome` judge a part, so that an error has a line. */
  const check = (element: Element, part: Partial<TomcatHomeOptions>): void => {
    try {
      settingsOf({ context: '', version, ...part })
    } catch (error) {
      if (!(error instanceof InvalidOptionError)) throw error
      reading.error(element, error.message.replace('interceptors[0].', ''))
    }
  }
  for (const stray of childrenOf(cluster, 'Interceptor'))
    reading.note(stray, 'Tomcat ignores an Interceptor outside of Channel')
  const interceptors = childrenOf(channel, 'Interceptor').flatMap(element => {
    const found = interceptorOf(reading, element)
    if (found === undefined) return []
    check(element, { interceptors: [found] })
    const flag = reading.number(element, 'optionFlag', 2 ** 31) ?? 0
    if (flag !== 0 && flag !== 256) reading.error(element, 'an optionFlag of its own is not supported', 'optionFlag')
    return [found]
  })
  const membership = membershipOf(reading, cluster, channel)
  check(childOf(channel, 'Membership') ?? cluster, { membership })
  return { membership, interceptors }
}

function interceptorOf(reading: Reading, element: Element): TomcatInterceptor | undefined {
  const name = reading.className(element)
  if (name === undefined || HARMLESS.includes(name)) return undefined
  if (name === 'MessageDispatch15Interceptor')
    return void reading.note(element, `${name} is an older form of MessageDispatchInterceptor`)
  if (name === 'GzipInterceptor') return { type: 'gzip' }
  if (name === 'FragmentationInterceptor') return { type: 'fragmentation' }
  if (name === 'StaticMembershipInterceptor') return { type: 'staticMembership' }
  if (name === 'DomainFilterInterceptor') return { type: 'domainFilter', domain: domainOf(reading, element) ?? '' }
  if (name !== 'EncryptInterceptor') {
    return reading.error(
      element,
      `the interceptor ${name} is ${REFUSED.includes(name) ? 'not supported' : 'unknown, and may change the messages'}`,
    )
  }
  const attribute = ['encryptionKey', 'encryptionKeyString'].find(one => one in element.attributes)
  const key = attribute === undefined ? '' : reading.text(element, attribute)
  return key === undefined
    ? undefined
    : { type: 'encrypt', key, ...defined({ algorithm: reading.text(element, 'encryptionAlgorithm') }) }
}

function membershipOf(reading: Reading, cluster: Element, channel: Element | undefined): Membership {
  const element = childOf(channel, 'Membership')
  const service = reading.className(element) ?? 'McastService'
  const isStarted = ((reading.number(cluster, 'channelStartOptions') ?? MEMBERSHIP) & MEMBERSHIP) !== 0
  const interceptor = childrenOf(channel, 'Interceptor').find(
    one => reading.className(one) === 'StaticMembershipInterceptor',
  )
  if (element !== undefined && isStarted && service === 'StaticMembershipService') {
    return { service: 'static', ...staticMembers(reading, element, channel) }
  }
  if (element !== undefined && isStarted && service === 'CloudMembershipService')
    return dnsMembership(reading, element, channel)
  if (element !== undefined && isStarted && service !== 'McastService')
    reading.error(element, `membership through ${service} is not supported`)
  // Those who list members do so because multicast does not reach them, even if it is not switched off.
  if (interceptor !== undefined)
    return { service: 'staticInterceptor', ...staticMembers(reading, interceptor, channel) }
  if (!isStarted)
    reading.error(
      cluster,
      'channelStartOptions starts no membership, and there are no static members',
      'channelStartOptions',
    )
  if (element !== undefined && reading.text(element, 'localLoopbackDisabled') === 'true') {
    reading.note(element, 'With localLoopbackDisabled, Node does not hear a Tomcat on its own host')
  }
  return {
    service: 'multicast',
    address: reading.text(element, 'address') ?? '228.0.0.4',
    port: reading.number(element, 'port') ?? 45_564,
    frequency: reading.number(element, 'frequency') ?? 500,
    dropTime: reading.number(element, 'dropTime', 2 ** 31) ?? 3_000,
    ...defined({ ttl: reading.number(element, 'ttl', 255), domain: domainOf(reading, element) }),
  }
}

function dnsMembership(reading: Reading, element: Element, channel: Element | undefined): Membership {
  const provider = reading.text(element, 'membershipProviderClassName')?.trim() ?? 'kubernetes'
  if (!/^(dns|org\.apache\.catalina\.tribes\.membership\.cloud\.DNSMembershipProvider)$/.test(provider)) {
    const how = /kubernetes/i.test(provider) ? 'Kubernetes' : printable(provider)
    const remedy = `Set membershipProviderClassName="dns", and give all pods a headless Service whose name is in ${DNS_NAME}`
    return reading.error(element, `membership through ${how} is not supported. ${remedy}`) ?? {}
  }
  const host = reading.property(DNS_NAME, 'OPENSHIFT_KUBE_PING_NAMESPACE', 'KUBERNETES_NAMESPACE')
  if (host === undefined)
    return reading.error(element, `membership through DNS needs ${DNS_NAME} in the option properties`) ?? {}
  const interceptors = childrenOf(channel, 'Interceptor').map(one => reading.className(one))
  // Tomcat adds it to a channel without interceptors.
  if (interceptors.length > 0 && !interceptors.includes('TcpFailureDetector'))
    reading.note(
      element,
      'Without the TcpFailureDetector, Tomcat sends no changes to a new member at times, until its DNS cache has it',
    )
  return { service: 'static', dns: `${host}:${reading.number(childOf(channel, 'Receiver'), 'port') ?? 4_000}` }
}

function staticMembers(reading: Reading, parent: Element, channel: Element | undefined): Membership {
  const listed = childrenOf(parent, 'Member')
  const local = childOf(parent, 'LocalMember')
  const receiver = childOf(channel, 'Receiver')
  const memberOf = (element: Element | undefined, host: string, port: number): TomcatStaticMember => ({
    host,
    port,
    uniqueId: Buffer.concat([reading.bytes(element, 'uniqueId') ?? Buffer.alloc(0)], 16).toString('hex'),
  })
  const members = listed.map(element => {
    const host = reading.text(element, 'host') ?? ''
    return memberOf(
      element,
      host.startsWith('{') ? (reading.bytes(element, 'host')?.join('.') ?? '') : host,
      reading.number(element, 'port') ?? 0,
    )
  })
  // Only the service lists the Tomcat of this file among the others.
  if (local !== undefined || parent.name === 'Interceptor') {
    const host = [reading.text(receiver, 'address'), reading.text(local, 'host')].find(
      one => one && one !== 'auto' && one !== '0.0.0.0',
    )
    const port = reading.number(receiver, 'port') ?? 4_000
    if (host === undefined)
      reading.note(
        receiver ?? parent,
        'This Tomcat has no fixed address. Add it to membership.members, or Node ignores it',
      )
    else if (!members.some(one => one.host === host && one.port === port)) members.unshift(memberOf(local, host, port))
  }
  reading.note(parent, 'Each Tomcat needs a <Member> for each Node process')
  const domain = [local, ...listed].map(one => domainOf(reading, one)).find(one => one !== undefined)
  return { members, ...defined({ domain }) }
}

function domainOf(reading: Reading, element: Element | undefined): string | undefined {
  return reading.bytes(element, 'domain')?.toString('latin1')
}

/** Without the properties that are undefined. */
export function defined<T extends object>(values: T): { [Name in keyof T]?: NonNullable<T[Name]> } {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as never
}
