import { Buffer } from 'node:buffer'
import { isProduction } from '../../base/runtime/node-development.js'
import type { Endpoint, Network, Runtime } from '../../base/runtime/runtime.js'
import { pollUntil, sleep } from '../../base/runtime/time-limit.js'
import { addressCandidates, chooseAddress } from '../../channel/address-choice.js'
import type { ChannelOptions, MembershipOptions } from '../../channel/channel-options.js'
import { addressText, isAddress, isLoopback, parseAddress } from '../../channel/membership/address-text.js'
import { endpointKey } from '../../channel/membership/dial-book.js'
import { ListedMembers } from '../../channel/membership/discovery/listed-members.js'
import { isVacant } from '../../channel/membership/discovery/next-ports.js'
import { MEMBER_ID_RANDOM_BYTES, type Member, memberId } from '../../channel/membership/member.js'
import { MulticastService } from '../../channel/membership/multicast-service.js'
import { ALLOW_MULTICAST } from '../../channel/membership/multicast-warning.js'
import { announcedEndpoint, LOOPBACK, onOwnHost, ownAddress } from '../../channel/membership/own-address.js'
import { OTHER_KEYS } from '../../channel/security/refusals.js'
import { SecureNetwork } from '../../channel/security/secure-network.js'
import { decodeMember } from '../../integrations/tomcat/tribes/member-package.js'
import { type Ask, askOnce, dialContextOf, findMoved } from './asker.js'
import type { Evidence, MulticastCheck, NameCheck, PortCheck, ProbeResponse, Stranger } from './evidence.js'

/** Several heartbeats of each member arrive in this time. */
const LISTEN_MS = 2_500
/** Members that are asked because others know them. */
const ASKED_MAX = 256
const NOBODY = '0'.repeat(16)
/** Two heartbeats of a Tomcat. */
const TOMCAT_LISTEN_MS = 1_200

/** Tries everything that a member with these options needs to find others. Takes about three seconds. */
export async function examine(runtime: Runtime, options: ChannelOptions): Promise<Evidence> {
  const refusals = new Map<string, string>()
  const strangers = new Map<string, Stranger>()
  const network = secured(runtime, options, refusals, strangers)
  const candidates = addressCandidates(network, options)
  const chosen = candidates.length > 0 ? await chooseAddress(runtime, candidates, options.membership) : undefined
  const host = options.receiver.address === 'auto' ? (chosen ?? ownAddress(network)) : options.receiver.address
  const listening = { host, port: options.receiver.port }
  const announced = announcedEndpoint(listening, options.receiver.announce ?? 'auto', network, chosen)
  const id = memberId(runtime.clock.wall(), runtime.random.bytes(MEMBER_ID_RANDOM_BYTES))
  const local: Member = { id, name: 'doctor', host: announced.host, port: announced.port || 1 }
  const context = dialContextOf(runtime, network, options, local)
  const ask = askOnce(context, refusals)

  const { members, dns = [], service } = options.membership
  const askOwner = async (endpoint: Endpoint): Promise<ProbeResponse> =>
    (await isPortOfTomcat(runtime, options.membership, endpoint.port))
      ? {
          endpoint,
          result: { kind: 'failed', end: 'protocol' },
          refusal: 'is a Tomcat',
          isAccepted: true,
          clockAheadMs: 0,
        }
      : await ask(endpoint)
  // A member whose lookups failed at its start is there.
  const firstAddress = host === chosen && chosen !== candidates[0] ? candidates[0] : undefined
  const [port, atFirstAddress, names, multicast] = await Promise.all([
    checkPort(network, listening, announced, askOwner),
    firstAddress === undefined || listening.port === 0 ? undefined : askOwner({ ...listening, host: firstAddress }),
    Promise.all([
      ...members.map(one => lookUp(network, one, [one], [])),
      ...[dns].flat().map(one => lookUp(network, one, [], one)),
    ]),
    service === 'multicast' ? checkMulticast(runtime, network, options, local, strangers) : undefined,
  ])
  const first = [...names.flatMap(({ endpoints }) => endpoints), ...(multicast?.members ?? [])]
  // Nobody elsewhere reaches a member that is announced on loopback, whatever their response is.
  const isUseful = ({ host: there }: Endpoint): boolean => !isLoopback(announced.host) || isLoopback(there)
  const listed = listedIn(names, announced.host)
  const askListed: Ask = async endpoint => {
    const response = await ask(endpoint)
    const key = endpointKey(endpoint)
    if (!listed.has(key) || !isVacant(endpoint, response.result)) return response
    const isListed = (other: Endpoint): boolean => listed.has(endpointKey(other))
    const movedTo = await findMoved(context, options.security !== undefined, endpoint, listed.get(key), isListed)
    return { ...response, movedTo }
  }
  const responses = await askAll(askListed, first, isUseful)
  const isOwn = ({ endpoint }: ProbeResponse): boolean =>
    [endpoint, listed.get(endpointKey(endpoint))].some(one => one && endpointKey(one) === endpointKey(announced))
  return {
    options,
    ownAddresses: network.addresses().map(({ address }) => address),
    port: port.takenBy ? port : { ...port, movedTo: responses.find(one => one.movedTo && isOwn(one))?.movedTo },
    atFirstAddress,
    names,
    multicast,
    responses,
  }
}

/** The listed addresses by their keys, and what else each stands for; see `onOwnHost`. */
function listedIn(names: readonly NameCheck[], ownHost: string): Map<string, Endpoint | undefined> {
  return new Map(
    names.flatMap(({ name, endpoints }) => {
      const isName = !isAddress(parseAddress(name)?.host ?? '')
      return endpoints.map(one => [endpointKey(one), onOwnHost(one, isName, ownHost)] as const)
    }),
  )
}

/** Asks these addresses, and then those that the members there announce or know. */
async function askAll(
  ask: Ask,
  endpoints: readonly Endpoint[],
  isUseful: (endpoint: Endpoint) => boolean,
): Promise<ProbeResponse[]> {
  const responses = new Map<string, ProbeResponse>()
  for (let next = endpoints; next.length > 0;) {
    const fresh = new Map(next.filter(isUseful).map(one => [endpointKey(one), one]))
    const asked = [...fresh].filter(([key]) => !responses.has(key)).slice(0, ASKED_MAX - responses.size)
    const round = await Promise.all(asked.map(([, one]) => ask(one)))
    for (const response of round) responses.set(endpointKey(response.endpoint), response)
    next = round.flatMap(({ result, movedTo }) => {
      const welcome = result.kind === 'welcome' ? result.welcome : movedTo
      return welcome ? [welcome.member, ...welcome.known.flatMap(({ member, absent }) => (absent ? [] : member))] : []
    })
  }
  return [...responses.values()]
}

async function checkPort(network: Network, listening: Endpoint, announced: Endpoint, ask: Ask): Promise<PortCheck> {
  try {
    const listener = await network.listen(listening, stream => {
      stream.destroy()
      return { data() {}, closed() {} }
    })
    listener.close()
    return { listening, announced }
  } catch (error) {
    const { code, message } = error as Error & { readonly code?: string }
    if (code !== 'EADDRINUSE') return { listening, announced, error: message }
    return { listening, announced, takenBy: await ask(announcedEndpoint(listening, 'auto', network)) }
  }
}

function lookUp(
  network: Network,
  name: string,
  members: readonly string[],
  dns: string | readonly string[],
): Promise<NameCheck> {
  return new Promise(resolve =>
    new ListedMembers(network, members, dns).find({
      found: endpoints => resolve({ name, endpoints }),
      failed: (_asked, error) => resolve({ name, endpoints: [], error }),
    }),
  )
}

async function checkMulticast(
  { clock }: Runtime,
  network: Network,
  { membership, group }: ChannelOptions,
  local: Member,
  strangers: Map<string, Stranger>,
): Promise<MulticastCheck> {
  const on = (bind: string): string =>
    `${addressText({ host: membership.address, port: membership.port })} on interface ${bind}`
  let where = on(membership.bind)
  const offline = isProduction() ? undefined : (): void => void (where = on(LOOPBACK))
  let sendError: string | undefined
  const sendFailed = ({ message }: Error): void => void (sendError = `${message}. ${ALLOW_MULTICAST}`)
  const service = new MulticastService({ clock, network }, { group, ...membership, offline, sendFailed })
  const members = new Map<string, Member>()
  try {
    await service.start({
      heartbeat: ({ member, leaving }) => {
        if (member.id === local.id || !leaving) members.set(member.id, member)
      },
      foreign: ({ group: other, member }) => {
        const text = `${member.name} at ${addressText(member)} belongs to the group ${JSON.stringify(other)}`
        strangers.set(text, { cause: 'group', text })
      },
      encrypted: ({ host }) =>
        strangers.set(host, { cause: 'secret', text: `A member at ${host} has a secret, and this command has none` }),
      address() {},
    })
  } catch (error) {
    return { where, error: firstCauseOf(error as Error).message, isEchoed: false, members: [], strangers: [] }
  }
  // It says that it leaves, so nobody tries to connect.
  const heartbeat = { group, member: local, incarnation: 0, view: NOBODY, leaving: true, advertisements: [] }
  for (let count = 1; count <= 3; count++) {
    service.broadcast({ ...heartbeat, count, clusterTime: clock.wall() })
    await sleep(clock, LISTEN_MS / 3)
  }
  service.stop()
  const isEchoed = members.delete(local.id)
  return {
    where,
    ...(sendError && !isEchoed && { error: sendError }),
    isEchoed,
    members: [...members.values()],
    strangers: [...strangers.values()],
  }
}

function firstCauseOf(error: Error): Error {
  return error.cause instanceof Error ? firstCauseOf(error.cause) : error
}

/** The network as a member sees it, which notes what is not accepted. */
function secured(
  runtime: Runtime,
  { security }: ChannelOptions,
  refusals: Map<string, string>,
  strangers: Map<string, Stranger>,
): Network {
  if (security === undefined) return runtime.network
  return new SecureNetwork(runtime, security, {
    refused: (remote, why) => refusals.set(endpointKey(remote), why),
    dropped: ({ host }, why) => {
      if (why === 'another secret' || why === 'clear text') {
        const text =
          why === 'clear text'
            ? `Datagrams without encryption arrive from ${host}, which is a member without a secret or another program`
            : `A member at ${host} has ${OTHER_KEYS}`
        strangers.set(text, { cause: 'secret', text })
      }
    },
  })
}

/** Whether the heartbeats of a Tomcat on this host name a port. To ask at the port itself would put an error into its log. */
async function isPortOfTomcat(
  { clock, network }: Runtime,
  membership: MembershipOptions,
  port: number,
): Promise<boolean> {
  if (membership.service !== 'multicast') return false
  const { address, bind, ttl } = membership
  const own = network.addresses().map(one => one.address)
  let isHeard = false
  const message = (bytes: Uint8Array): void => {
    try {
      const tomcat = decodeMember(Buffer.from(bytes))
      isHeard ||= tomcat.port === port && own.includes(tomcat.host)
    } catch {
      // Our own members send to the same group.
    }
  }
  const multicast = { address, ttl, ...(bind !== 'auto' && { bind }) }
  // The check of the multicast reports a failure.
  const socket = await network
    .bindDatagram({ port: membership.port, multicast }, { message, failed() {} })
    .catch(() => undefined)
  await pollUntil(clock, () => isHeard || socket === undefined, TOMCAT_LISTEN_MS)
  socket?.close()
  return isHeard
}
