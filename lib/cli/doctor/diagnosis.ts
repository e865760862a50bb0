import { withoutForeign } from '../../admin/foreign-servers.js'
import type { ClusterReport } from '../../admin/index.js'
import { isNoSuchName } from '../../base/runtime/dns-errors.js'
import { ANOTHER_SECRET, NO_TLS, UNEXPECTED_CERTIFICATE } from '../../base/runtime/refusal-reasons.js'
import type { Endpoint, StreamEnd } from '../../base/runtime/runtime.js'
import { KNOWN_MAX } from '../../channel/handshake.js'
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
  | 'mode'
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
  "Do without multicast: set membership: { service: 'static' } and give all members a DNS name (dns) or addresses (members)"

const NOT_CONNECTED: readonly string[] = ['refused', 'timeout', 'unreachable', 'local']
const SAME_KEYS = 'the same secret and the same group: the keys are made of both'
const OF_A_MEMBER = 'that the port belongs to a member and not to another kind of server'
/** Where the mode of a process comes from. */
export const MODE_SOURCES = 'TRIBELINE_MODE or the option mode'

/** Says why members do not find each other. `mode`: the value of `TRIBELINE_MODE` in the environment of the doctor. */
export function diagnose(evidence: Evidence, mode?: string): Diagnosis {
  const { port, responses, multicast } = evidence
  const self = welcomeOf(port.takenBy) ?? port.movedTo
  const isHere = (endpoint: Endpoint): boolean => isOwn(evidence, endpoint)
  const welcomes = responses.flatMap(response => welcomeOf(response) ?? [])
  const others = [
    ...new Map(welcomes.flatMap(({ member }) => (member.id === self?.member.id ? [] : [[member.id, member]]))).values(),
  ]
  const misplaced = aboutAnnounced(evidence)
  const unexplained = responses.filter(
    ({ endpoint, movedTo }) => movedTo === undefined && !isHere(endpoint) && !misplaced.has(endpointKey(endpoint)),
  )
  const findings = [
    ...aboutMode(mode, self, others),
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
      const same = cause === 'secret' ? SAME_KEYS : 'the same group'
      findings.push({ cause, problem: text, change: `If it should be in this group, give all members ${same}` })
    }
  }
  if (findings.length === 0) findings.push(...aboutCompany(evidence, self, others, welcomes))
  return { findings, others }
}

/** The option `mode` overrides the variable, so the variable counts only if the other evidence fits it. */
function aboutMode(mode: string | undefined, self: Welcome | undefined, others: readonly Member[]): Finding[] {
  if (self !== undefined || !(mode === 'standalone' || (mode === 'client' && others.every(isClient)))) return []
  const effect = mode === 'standalone' ? 'does not look for other members' : 'stores no sessions for the group'
  const problem = `TRIBELINE_MODE is ${mode} in the environment of this command, and a process in that mode ${effect}`
  return [{ cause: 'mode', problem, change: 'If the servers have this variable too, remove it there' }]
}

function aboutAddress({ port, ownAddresses, names, multicast, responses }: Evidence): Finding[] {
  const { announced, error } = port
  if (error !== undefined) {
    const change = error.includes('EACCES')
      ? RESERVED_REMEDY
      : 'Set receiver.address to an address of this host, or leave it out'
    return [{ cause: 'address', problem: `A member cannot listen on ${addressText(announced)}: ${error}`, change }]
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
      problem: `This member is announced at ${announced.host}, which only this host reaches, ${others}`,
      change: 'Set receiver.address to the address of this host in their network, or leave it out',
    },
  ]
}

/** Whether the member of this host listens where the others look for it. */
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
  const here = `This member listens on ${addressText(listening)}`
  if (isOfHost(announced) && announced.host !== host) {
    const change = `Correct receiver.announce, or set receiver.address to ${announced.host}`
    return [{ cause, problem: `${here}, but announces ${announced.host}`, change }]
  }
  const listed = names.flatMap(({ endpoints }) => endpoints.filter(isOfHost))
  // Another member may have the same port on another address of this host.
  const served = responses.filter(welcomeOf).map(({ endpoint }) => endpointKey(endpoint))
  const unserved = listed.find(one => !served.includes(endpointKey(one)))?.host
  if (unserved === undefined || listed.some(one => one.host === host)) return []
  const change = `Set receiver.address to ${unserved}, or correct the list`
  return [{ cause, problem: `${here}, but discovery lists this host as ${unserved}`, change }]
}

/** Members that are heard or have responded, but not at the address that they announce. The key is that address. */
function aboutAnnounced(evidence: Evidence): Map<string, Finding> {
  const { port, multicast, responses } = evidence
  const self = welcomeOf(port.takenBy)?.member
  const reached = responses.flatMap(response => welcomeOf(response)?.member ?? [])
  const findings = new Map<string, Finding>()
  for (const member of [...reached, ...(multicast?.members ?? [])]) {
    const key = endpointKey(member)
    const { result, isAccepted } = responses.find(({ endpoint }) => endpointKey(endpoint) === key) ?? {}
    if (member.id === self?.id || result === undefined || result.kind === 'refused') continue
    if (result.kind === 'welcome' && result.welcome.member.id === member.id) continue
    if (result.kind === 'failed' && !NOT_CONNECTED.includes(result.end)) continue
    const isReached = reached.some(({ id }) => id === member.id)
    // Its address may be right, and the member too busy to respond.
    if (result.kind === 'failed' && isAccepted === true && !isReached) continue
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
  const change = `${WITHOUT_MULTICAST}. If the network has multicast, let the firewall pass UDP port ${options.membership.port}`
  if (error !== undefined || !isEchoed) {
    const why = error ?? 'what this host sends does not come back'
    return [{ cause: 'multicast', problem: `There is no multicast on ${where}: ${why}`, change }]
  }
  const unheard = others.filter(({ id }) => !members.some(member => member.id === id))
  if (members.length > 0 || unheard.length === 0) return []
  const problem = `${namesOf(unheard)} can be reached, but no heartbeat from there arrives by multicast (${where})`
  const networks = ownAddresses.filter(address => !address.includes(':') && !isLoopback(address))
  const mayBeElsewhere = options.membership.bind === 'auto' && networks.length > 1
  const orElse = mayBeElsewhere
    ? `. Or set membership.bind to the address in their network (${networks.join(' or ')})`
    : ''
  return [{ cause: 'multicast', problem, change: change + orElse }]
}

function aboutPort(evidence: Evidence, others: readonly Member[]): Finding[] {
  const { port, options, names } = evidence
  const { announced, takenBy } = port
  if (takenBy === undefined || takenBy.result.kind === 'welcome') return []
  // The member takes the next port then, and multicast tells the others.
  if (names.length === 0 && others.length > 0) return []
  const asMember = aboutResponse(takenBy, evidence)
  const taken = `Port ${options.receiver.port} of this host is taken`
  if (asMember.some(({ cause }) => cause === 'program')) {
    const program = takenBy.refusal === undefined ? 'another program' : `a program that ${takenBy.refusal}`
    const problem = `${taken} by ${program}, so others do not find the member at ${addressText(announced)}`
    const change = 'End that program, or set receiver.port to a free port and tell it to the other members'
    return [{ cause: 'port-taken', problem, change }]
  }
  // Mostly this is the member that the doctor was asked about.
  const otherwise = 'If another application has this port, set receiver.port to a free port'
  const findings = asMember.map(finding => ({ ...finding, change: `${finding.change}. ${otherwise}` }))
  // A member with a secret closes the connection of a doctor without one, as any other program might.
  const lacksSecret = options.security === undefined && asMember.some(({ cause }) => cause === 'secret')
  if (takenBy.result.kind === 'refused' || takenBy.refusal === ANOTHER_SECRET || lacksSecret) return findings
  return findings.map(({ problem, change }) => ({ cause: 'port-taken', problem: `${taken}. ${problem}`, change }))
}

function aboutNames(evidence: Evidence, others: readonly Member[]): Finding[] {
  const { names, options } = evidence
  // All members share one list, so it has an entry for this one, which may even be the only seed. `dns` should list all.
  const isOnlySeed = others.length > 0 && (options.membership.dns ?? []).length === 0
  const listsOnlySelf = names.every(
    ({ endpoints, error }) => error === undefined && endpoints.every(endpoint => isOwn(evidence, endpoint)),
  )
  return names.flatMap(({ name, endpoints, error }): Finding[] => {
    if (error !== undefined) {
      const record = 'create a record in the DNS that leads to all members'
      if (error === 'no address' || isNoSuchName({ code: error }))
        return [
          {
            cause: 'dns',
            problem: `The name ${name} leads nowhere (${error})`,
            change: `Correct the name, or ${record}`,
          },
        ]
      const change =
        'Check that this host reaches its DNS server, that the DNS server works, and that the name is right'
      return [{ cause: 'dns', problem: `The lookup of ${name} fails (${error})`, change }]
    }
    if (!listsOnlySelf || isOnlySeed) return []
    const problem = `${name} leads only to this member itself (${endpoints.map(addressText).join(', ')})`
    return [{ cause: 'dns-self', problem, change: 'Let it lead to all members, or add the addresses of the others' }]
  })
}

function aboutResponse(response: ProbeResponse, { options }: Evidence): Finding[] {
  const { endpoint, result, clockAheadMs } = response
  const where = addressText(endpoint)
  if (result.kind === 'welcome') {
    if (Math.abs(clockAheadMs) <= clusterClockDefaults.skewMaxMs) return []
    const seconds = Math.round(Math.abs(clockAheadMs) / 1_000)
    const difference = `${seconds} s ${clockAheadMs > 0 ? 'ahead of' : 'behind'} the clock of this host`
    return [
      {
        cause: 'clock',
        problem: `The clock of ${result.welcome.member.name} (${where}) is ${difference}; more than 10 s keep members apart`,
        change: 'Set both clocks by NTP, and restart the member whose clock was wrong',
      },
    ]
  }
  if (result.kind === 'refused') {
    const { reason, detail } = result
    if (reason === 'group') {
      const problem = `The member at ${where} belongs to another group than ${JSON.stringify(options.group)}`
      return [{ cause: 'group', problem, change: 'Give all members the same group, or correct the address' }]
    }
    if (reason === 'protocol') {
      const ours = `${PROTOCOL_VERSIONS.min} to ${PROTOCOL_VERSIONS.max}`
      const problem = `The member at ${where} has another version of the protocol (${detail}; here ${ours})`
      return [{ cause: 'version', problem, change: 'Install the same release of tribeline on all members' }]
    }
    if (reason !== 'limit') return []
    return [{ cause: 'full', problem: `The group at ${where} is full (${detail})`, change: 'Make several groups' }]
  }
  return [aboutFailure(result.end, response, options.security !== undefined)]
}

/** Most failures fit several causes. So the problem says only what was observed, and the change lists what to check. */
function aboutFailure(
  end: StreamEnd | 'protocol',
  { endpoint, refusal, isAccepted }: ProbeResponse,
  isEncrypted: boolean,
): Finding {
  const where = addressText(endpoint)
  if (end === 'refused') {
    const change =
      'Check that a member runs there, that the address is right, and that the firewall passes this TCP port. ' +
      `If the application runs there, it may have the mode standalone or client (${MODE_SOURCES}), ` +
      'or it may listen on another address of its host: restart it, or set receiver.address'
    return { cause: 'refused', problem: `${where} refuses connections`, change }
  }
  if (NOT_CONNECTED.includes(end) && isAccepted) {
    const change = `Check ${OF_A_MEMBER}, that the member is not paused or overloaded, and that the network passes large packets (MTU)`
    return { cause: 'silent', problem: `${where} accepts connections, but does not respond`, change }
  }
  if (NOT_CONNECTED.includes(end)) {
    const change =
      'Check that the host is up, that the address is right, and that the firewall passes this TCP port in both directions'
    return {
      cause: 'silent',
      problem: `${where} ${end === 'unreachable' ? 'cannot be reached' : 'does not respond'}`,
      change,
    }
  }
  if (end === 'protocol') {
    const problem = `${where} responds in another protocol, so it is another kind of server`
    return { cause: 'program', problem, change: 'Correct the address and port' }
  }
  if (refusal === undefined) {
    const keys = isEncrypted
      ? 'has the same secret and tls as this command'
      : 'needs no secret or tls, because this command has none'
    const change = `Check ${OF_A_MEMBER}, that the member ${keys}, and that it does not have too many open files`
    return { cause: 'secret', problem: `${where} closes the connection without a response`, change }
  }
  const problem = `${where} ${refusalText(refusal)}`
  if (refusal === NO_TLS) return { cause: 'program', problem, change: `Check ${OF_A_MEMBER}` }
  return { cause: 'secret', problem, change: `Check ${OF_A_MEMBER}, and that ${credentialsFor(refusal)}` }
}

function credentialsFor(refusal: string): string {
  if (refusal === UNEXPECTED_CERTIFICATE)
    return 'either all members and this command use certificates (tls), or none does'
  if (refusal.includes('certificate')) return 'all members have valid certificates, and the same CA as tls.ca'
  return `all members have ${SAME_KEYS}`
}

/** Each one responds to the doctor. So the question is whether they know each other. */
function aboutCompany(
  { names, multicast }: Evidence,
  self: Welcome | undefined,
  others: readonly Member[],
  welcomes: readonly Welcome[],
): Finding[] {
  if (others.every(isClient)) {
    const tried = names.length > 0 ? 'at the given addresses' : `by multicast (${multicast?.where})`
    const nobody = `${self === undefined ? 'No member' : `No member besides ${self.member.name}`} was found ${tried}`
    if (others.length > 0) {
      const problem = `${nobody}, except for clients, which store no sessions (${namesOf(others)})`
      const change = `If these are servers, remove the mode client from ${MODE_SOURCES}. Otherwise start another member`
      return [{ cause: 'nobody', problem, change }]
    }
    const network =
      names.length > 0
        ? ''
        : ', and that the network and the firewall pass multicast. To do without multicast, try again with --member HOST:PORT'
    const change = `Start another member. If one should be running, check that it does not have the mode standalone (${MODE_SOURCES})`
    return [{ cause: 'nobody', problem: nobody, change: change + network }]
  }
  if (self === undefined) return []
  const knows = (welcome: Welcome, id: string): boolean =>
    welcome.known.some(({ member, absent }) => member.id === id && !absent)
  // A member knows those to which it can connect. In a very large group, a welcome does not list them all.
  if (welcomes.some(one => knows(one, self.member.id) || one.known.length >= KNOWN_MAX)) return []
  const here = `${self.member.name} (port ${self.member.port})`
  const reached = others.filter(({ id }) => knows(self, id))
  const problem =
    reached.length > 0
      ? `${here} reaches ${namesOf(reached)}, but is not known there`
      : `${here} and ${namesOf(others)} can be reached, but do not know each other`
  const change =
    'Check that they were started with the options of this command, that receiver.announce is right, ' +
    'and that the firewall passes their TCP ports in both directions'
  return [{ cause: 'apart', problem, change }]
}

function isOwn({ port: { announced }, ownAddresses }: Evidence, endpoint: Endpoint): boolean {
  if (endpointKey(endpoint) === endpointKey(announced)) return true
  return endpoint.port === announced.port && (ownAddresses.includes(endpoint.host) || isLoopback(endpoint.host))
}

function isClient(member: Member): boolean {
  return member.isClient === true
}

function welcomeOf(response: ProbeResponse | undefined): Welcome | undefined {
  return response?.result.kind === 'welcome' ? response.result.welcome : undefined
}

function namesOf(members: readonly Member[]): string {
  return members.map(({ name }) => name).join(', ')
}

/** What the members say of their Tomcats. Only they have the settings to reach them. `report` is undefined if none was found. */
export function aboutTomcats(report: ClusterReport | undefined): Finding[] {
  const cause = 'tomcat'
  if (report?.foreign === undefined)
    return [{ cause, problem: 'No member with tomcatHome responds', change: 'Start one, and read its warnings' }]
  const statuses = report.members.flatMap(({ status }) => status ?? [])
  const problems = statuses.flatMap(({ name, foreign }) =>
    foreign?.problem === undefined ? [] : `${name}: ${foreign.problem}`,
  )
  const change = 'Check that the Tomcats run, and that all members have the options of their server.xml'
  return [...problems, ...withoutForeign(statuses)].map(problem => ({ cause, problem, change }))
}
