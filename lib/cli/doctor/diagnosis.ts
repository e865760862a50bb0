import { withoutForeign } from '../../admin/foreign-servers.js'
import type { ClusterReport } from '../../admin/index.js'
import type { Endpoint, StreamEnd } from '../../base/runtime/runtime.js'
import { addressText, isAddress, isLoopback, isWildcard } from '../../channel/membership/address-text.js'
import { clusterClockDefaults } from '../../channel/membership/cluster-clock.js'
import { endpointKey } from '../../channel/membership/dial-book.js'
import type { Member } from '../../channel/membership/member.js'
import { refusalText } from '../../channel/security/refusals.js'
import { RESERVED_REMEDY } from '../../channel/transport/channel-receiver.js'
import { PROTOCOL_VERSIONS } from '../../channel/wire/codec.js'
import type { Welcome } from '../../channel/wire/messages.js'
import type { Evidence, ProbeResponse } from './evidence.js'

/** Names the kind of problem for scripts. */
type Cause =
  | 'address'
  | 'loopback'
  | 'multicast'
  | 'port-taken'
  | 'dns'
  | 'dns-self'
  | 'group'
  | 'secret'
  | 'version'
  | 'clock'
  | 'refused'
  | 'silent'
  | 'program'
  | 'full'
  | 'apart'
  | 'nobody'
  | 'tomcat'

/** One problem, and what to do about it. */
interface Finding {
  readonly cause: Cause
  readonly problem: string
  readonly change: string
}

/** What follows from the evidence. Without findings, all is well. */
export interface Diagnosis {
  /** The most certain one is the first. */
  readonly findings: readonly Finding[]
  /** Members that can be reached, without the one on the port of this host. */
  readonly others: readonly Member[]
}

const WITHOUT_MULTICAST =
  "Do without multicast: set membership: { service: 'static' } and give all servers a DNS name (dns) or addresses (members)"

/** What a connection says of a server with another secret. */
const ANOTHER_SECRET = 'has another secret'
const NOT_CONNECTED: readonly string[] = ['refused', 'timeout', 'unreachable', 'local']
const SAME_KEYS = 'Give all servers the same secret and the same group: the keys are made of both'

/** Says why members do not find each other. */
export function diagnose(evidence: Evidence): Diagnosis {
  const { port, responses, multicast } = evidence
  const self = welcomeOf(port.takenBy)
  const isHere = (endpoint: Endpoint): boolean => isOwn(evidence, endpoint)
  const welcomes = responses.flatMap(response => welcomeOf(response) ?? [])
  const others = [
    ...new Map(welcomes.flatMap(({ member }) => (member.id === self?.member.id ? [] : [[member.id, member]]))).values(),
  ]
  const misplaced = aboutAnnounced(evidence)
  const unexplained = responses.filter(({ endpoint }) => !isHere(endpoint) && !misplaced.has(endpointKey(endpoint)))
  const findings = [
    ...aboutAddress(evidence),
    ...aboutListening(evidence),
    ...misplaced.values(),
    ...aboutMulticast(evidence, others),
    ...aboutPort(evidence, others),
    ...aboutNames(evidence, others),
    ...unexplained.flatMap(response => aboutResponse(response, evidence)),
  ]
  if (findings.length === 0 && others.length === 0) {
    for (const { cause, text } of multicast?.strangers ?? []) {
      findings.push({
        cause,
        problem: text,
        change: cause === 'secret' ? SAME_KEYS : `Give all servers the same ${cause}`,
      })
    }
  }
  if (findings.length === 0) findings.push(...aboutCompany(evidence, self, others, welcomes))
  return { findings, others }
}

function aboutAddress({ port, ownAddresses, names, multicast, responses }: Evidence): Finding[] {
  const { announced, error } = port
  if (error !== undefined) {
    const change = error.includes('EACCES')
      ? RESERVED_REMEDY
      : 'Set receiver.address to an address of this host, or leave it out'
    return [{ cause: 'address', problem: `A server cannot listen on ${addressText(announced)}: ${error}`, change }]
  }
  const known = responses.flatMap(response => {
    const welcome = welcomeOf(response)
    return welcome === undefined ? [] : [welcome.member, ...welcome.known.map(({ member }) => member)]
  })
  const endpoints = [...names.flatMap(one => one.endpoints), ...(multicast?.members ?? []), ...known]
  const isElsewhere = ({ host }: Endpoint): boolean =>
    isAddress(host) && !isLoopback(host) && !ownAddresses.includes(host)
  const elsewhere = endpoints.find(isElsewhere)
  if (!isLoopback(announced.host) || elsewhere === undefined) return []
  const others = `but others are on other hosts (${addressText(elsewhere)})`
  return [
    {
      cause: 'loopback',
      problem: `This server is announced at ${announced.host}, which only this host reaches, ${others}`,
      change: 'Set receiver.address to the address of this host in their network, or leave it out',
    },
  ]
}

/** Whether the server of this host listens where the others look for it. */
function aboutListening({ port, atFirstAddress, ownAddresses, names, responses }: Evidence): Finding[] {
  const { listening, announced, takenBy, error } = port
  const cause = 'address'
  const running = takenBy === undefined ? welcomeOf(atFirstAddress)?.member : undefined
  if (running !== undefined) {
    const problem = `${running.name} listens on ${addressText(running)}, but discovery leads to ${listening.host}`
    return [{ cause, problem, change: `Restart it, with receiver.address set to ${listening.host}` }]
  }
  const { host } = listening
  if (error !== undefined || !isAddress(host) || isWildcard(host) || isLoopback(host)) return []
  const isOfHost = (one: Endpoint): boolean =>
    one.port === listening.port && ownAddresses.includes(one.host) && !isLoopback(one.host)
  const here = `This server listens on ${addressText(listening)}`
  if (isOfHost(announced) && announced.host !== host) {
    const change = `Correct receiver.announce, or set receiver.address to ${announced.host}`
    return [{ cause, problem: `${here}, but announces ${announced.host}`, change }]
  }
  const listed = names.flatMap(({ endpoints }) => endpoints.filter(isOfHost))
  // Another server may have the same port on another address of this host.
  const served = responses.filter(welcomeOf).map(({ endpoint }) => endpointKey(endpoint))
  const unserved = listed.find(one => !served.includes(endpointKey(one)))?.host
  if (unserved === undefined || listed.some(one => one.host === host)) return []
  const change = `Set receiver.address to ${unserved}, or correct the list`
  return [{ cause, problem: `${here}, but discovery lists this host as ${unserved}`, change }]
}

/** Servers that are heard or have responded, but not at the address that they announce. The key is that address. */
function aboutAnnounced(evidence: Evidence): Map<string, Finding> {
  const { port, multicast, responses } = evidence
  const self = welcomeOf(port.takenBy)?.member
  const reached = responses.flatMap(response => welcomeOf(response)?.member ?? [])
  const findings = new Map<string, Finding>()
  for (const member of [...reached, ...(multicast?.members ?? [])]) {
    const key = endpointKey(member)
    const result = responses.find(({ endpoint }) => endpointKey(endpoint) === key)?.result
    if (member.id === self?.id || result === undefined || result.kind === 'refused') continue
    if (result.kind === 'welcome' && result.welcome.member.id === member.id) continue
    if (result.kind === 'failed' && !NOT_CONNECTED.includes(result.end)) continue
    const isReached = reached.some(({ id }) => id === member.id)
    const sign = isReached ? 'responds at another address' : 'is heard by multicast'
    const problem = `${member.name} ${sign}, but announces ${addressText(member)}`
    const change = 'On its host, set receiver.address to an address that the others reach, or correct receiver.announce'
    if (result.kind === 'welcome' || isOwn(evidence, member)) {
      const there = result.kind === 'welcome' ? result.welcome.member.name : 'this host'
      findings.set(key, { cause: 'address', problem: `${problem}, which leads to ${there}`, change })
    } else {
      // If it has responded nowhere, a firewall is as likely.
      const cause = isReached ? 'address' : result.end === 'refused' ? 'refused' : 'silent'
      const what = result.end === 'refused' ? 'refuses connections' : 'cannot be reached'
      const orElse = 'If the address is right, let the firewall pass this TCP port'
      findings.set(key, { cause, problem: `${problem}, which ${what}`, change: `${change}. ${orElse}` })
    }
  }
  return findings
}

function aboutMulticast({ multicast, ownAddresses, options }: Evidence, others: readonly Member[]): Finding[] {
  if (multicast === undefined) return []
  const { where, error, isEchoed, members } = multicast
  if (error !== undefined || !isEchoed) {
    const why = error ?? 'what this host sends does not come back'
    return [{ cause: 'multicast', problem: `There is no multicast on ${where}: ${why}`, change: WITHOUT_MULTICAST }]
  }
  const unheard = others.filter(({ id }) => !members.some(member => member.id === id))
  if (members.length > 0 || unheard.length === 0) return []
  const problem = `${namesOf(unheard)} can be reached, but no heartbeat from there arrives by multicast (${where})`
  const networks = ownAddresses.filter(address => !address.includes(':') && !isLoopback(address))
  const mayBeElsewhere = options.membership.bind === 'auto' && networks.length > 1
  const orElse = mayBeElsewhere
    ? `. Or set membership.bind to the address in their network (${networks.join(' or ')})`
    : ''
  return [{ cause: 'multicast', problem, change: WITHOUT_MULTICAST + orElse }]
}

function aboutPort(evidence: Evidence, others: readonly Member[]): Finding[] {
  const { port, options, names } = evidence
  const { announced, takenBy } = port
  if (takenBy === undefined || takenBy.result.kind === 'welcome') return []
  // The server takes the next port then, and multicast tells the others.
  if (names.length === 0 && others.length > 0) return []
  const asServer = aboutResponse(takenBy, evidence)
  // A server with a secret closes the connection of a doctor without one, as any other program might.
  const lacksSecret = options.security === undefined && asServer.some(({ cause }) => cause === 'secret')
  if (takenBy.result.kind === 'refused' || takenBy.refusal === ANOTHER_SECRET || lacksSecret) {
    // Mostly this is the server that the doctor was asked about.
    const otherwise = 'If that server belongs to another application, set receiver.port to a free port'
    return asServer.map(finding => ({ ...finding, change: `${finding.change}. ${otherwise}` }))
  }
  const program = takenBy.refusal === undefined ? 'another program' : `a program that ${takenBy.refusal}`
  const effect = `others do not find the server at ${addressText(announced)}`
  return [
    {
      cause: 'port-taken',
      problem: `Port ${options.receiver.port} of this host is taken by ${program}, so ${effect}`,
      change: 'End that program, or set receiver.port to a free port and tell it to the other servers',
    },
  ]
}

function aboutNames(evidence: Evidence, others: readonly Member[]): Finding[] {
  const { names, options } = evidence
  // All servers share one list, so it has an entry for this one, which may even be the only seed. `dns` should list all.
  const isOnlySeed = others.length > 0 && (options.membership.dns ?? []).length === 0
  const listsOnlySelf = names.every(
    ({ endpoints, error }) => error === undefined && endpoints.every(endpoint => isOwn(evidence, endpoint)),
  )
  return names.flatMap(({ name, endpoints, error }): Finding[] => {
    if (error !== undefined) {
      const change = 'Correct the name, or create a record in the DNS that leads to all servers'
      return [{ cause: 'dns', problem: `The name ${name} leads nowhere (${error})`, change }]
    }
    if (!listsOnlySelf || isOnlySeed) return []
    const problem = `${name} leads only to this server itself (${endpoints.map(addressText).join(', ')})`
    return [{ cause: 'dns-self', problem, change: 'Let it lead to all servers, or add the addresses of the others' }]
  })
}

function aboutResponse(response: ProbeResponse, { options }: Evidence): Finding[] {
  const { endpoint, result, refusal, clockAheadMs } = response
  const where = addressText(endpoint)
  if (result.kind === 'welcome') {
    if (Math.abs(clockAheadMs) <= clusterClockDefaults.skewMaxMs) return []
    const seconds = Math.round(Math.abs(clockAheadMs) / 1_000)
    const difference = `${seconds} s ${clockAheadMs > 0 ? 'ahead of' : 'behind'} the clock of this host`
    return [
      {
        cause: 'clock',
        problem: `The clock of ${result.welcome.member.name} (${where}) is ${difference}; more than 10 s keep servers apart`,
        change: 'Set both clocks by NTP, and restart the server whose clock was wrong',
      },
    ]
  }
  if (result.kind === 'refused') {
    const { reason, detail } = result
    if (reason === 'group') {
      const problem = `The server at ${where} belongs to another group than ${JSON.stringify(options.group)}`
      return [{ cause: 'group', problem, change: 'Give all servers the same group' }]
    }
    if (reason === 'protocol') {
      const ours = `${PROTOCOL_VERSIONS.min} to ${PROTOCOL_VERSIONS.max}`
      const problem = `The server at ${where} has another version of the protocol (${detail}; here ${ours})`
      return [{ cause: 'version', problem, change: 'Install the same release of tribeline on all servers' }]
    }
    if (reason !== 'limit') return []
    return [{ cause: 'full', problem: `The group at ${where} is full (${detail})`, change: 'Make several groups' }]
  }
  return [aboutFailure(result.end, where, refusal, options.security !== undefined)]
}

function aboutFailure(
  end: StreamEnd | 'protocol',
  where: string,
  refusal: string | undefined,
  hasSecret: boolean,
): Finding {
  if (end === 'refused') {
    const change =
      'Start the server there, correct the address, or let the firewall pass this TCP port. ' +
      'If the server runs, it may listen on another address of its host: restart it, or set receiver.address'
    return { cause: 'refused', problem: `${where} refuses connections`, change }
  }
  if (end === 'timeout' || end === 'unreachable' || end === 'local') {
    const change = 'Let the firewall pass this TCP port in both directions, or correct the address'
    return {
      cause: 'silent',
      problem: `${where} ${end === 'unreachable' ? 'cannot be reached' : 'does not answer'}`,
      change,
    }
  }
  if (end === 'protocol') {
    const change = 'Correct the address and port'
    return { cause: 'program', problem: `At ${where} is another program, not a server of tribeline`, change }
  }
  const guess = hasSecret ? 'does not accept the secret or the group' : 'wants a secret, and here is none'
  const why = refusal ?? `closes the connection. It probably ${guess}`
  const change = why.includes('certificate')
    ? 'Give all servers valid certificates, and the same authority as tls.ca'
    : SAME_KEYS
  // Without a stated reason, all that is known is that the server has closed the connection.
  const orElse = refusal === undefined ? '. If they are the same, the server may have too many open files' : ''
  return { cause: 'secret', problem: `The server at ${where} ${refusalText(why)}`, change: change + orElse }
}

/** Each one responds to the doctor. So the question is whether they know each other. */
function aboutCompany(
  { port, names, multicast }: Evidence,
  self: Welcome | undefined,
  others: readonly Member[],
  welcomes: readonly Welcome[],
): Finding[] {
  if (others.length === 0) {
    const tried = names.length > 0 ? 'at the given addresses' : `by multicast (${multicast?.where})`
    const problem = `${self === undefined ? 'No server' : `No server besides ${self.member.name}`} was found ${tried}`
    const hint =
      names.length > 0 ? '' : '. If one runs, the network does not pass multicast: try again with --member HOST:PORT'
    return [{ cause: 'nobody', problem, change: `Start another server${hint}` }]
  }
  if (self === undefined) return []
  const knows = (welcome: Welcome, id: string): boolean =>
    welcome.known.some(({ member, absent }) => member.id === id && !absent)
  const isKnown = welcomes.some(one => knows(one, self.member.id) || knows(self, one.member.id))
  if (isKnown) return []
  const problem = `${self.member.name} (port ${port.announced.port}) and ${namesOf(others)} can be reached, but do not know each other`
  return [
    {
      cause: 'apart',
      problem,
      change:
        'Compare their options with those of this command: one of them was started with others, or with a wrong receiver.announce',
    },
  ]
}

function isOwn({ port: { announced }, ownAddresses }: Evidence, endpoint: Endpoint): boolean {
  if (endpointKey(endpoint) === endpointKey(announced)) return true
  return endpoint.port === announced.port && (ownAddresses.includes(endpoint.host) || isLoopback(endpoint.host))
}

function welcomeOf(response: ProbeResponse | undefined): Welcome | undefined {
  return response?.result.kind === 'welcome' ? response.result.welcome : undefined
}

function namesOf(members: readonly Member[]): string {
  return members.map(({ name }) => name).join(', ')
}

/** What the servers say of their Tomcats. Only they have the settings to reach them. `report` is undefined if none was found. */
export function aboutTomcats(report: ClusterReport | undefined): Finding[] {
  const cause = 'tomcat'
  if (report?.foreign === undefined)
    return [{ cause, problem: 'No server with tomcatHome answers', change: 'Start one, and read its warnings' }]
  const statuses = report.members.flatMap(({ status }) => status ?? [])
  const problems = statuses.flatMap(({ name, foreign }) =>
    foreign?.problem === undefined ? [] : `${name}: ${foreign.problem}`,
  )
  const change = 'Check that the Tomcats run, and that all servers have the options of their server.xml'
  return [...problems, ...withoutForeign(statuses)].map(problem => ({ cause, problem, change }))
}
