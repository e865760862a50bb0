import type { Endpoint, Runtime } from '../base/runtime/runtime.js'
import { inTime } from '../base/runtime/time-limit.js'
import { warn } from '../base/warnings.js'
import type { ChannelOptions } from './channel-options.js'
import { isAddress, isWildcard, parseAddress } from './membership/address-text.js'
import { ListedMembers } from './membership/discovery/listed-members.js'
import { outsideAddresses } from './membership/own-address.js'

const ROUND_MS = 1_000
/** CoreDNS caches an answer for up to 30 s, and the address of a pod is published a few seconds after its start. */
const ROUNDS = 40
const QUIET_ROUNDS = 2

/**
 * The option `membership.awaitOwnAddress`: waits until DNS lists this host, which proves that the answer is new, or until a listed
 * peer accepts a connection. It comes before the start, so that every timeout of a start begins afterwards.
 *
 * Returns the peers that it has found, because the next lookup may get an older answer from another cache.
 */
export async function awaitOwnAddress(
  { clock, network }: Pick<Runtime, 'clock' | 'network'>,
  { name, membership, receiver: { address, announce = 'auto' }, isClient }: ChannelOptions,
  hasEnded: () => boolean,
): Promise<readonly Endpoint[]> {
  const names = [membership.dns ?? []].flat()
  if (names.length === 0 || isClient === true) return []
  const listening = isAddress(address) && !isWildcard(address) ? [address] : outsideAddresses(network)
  const own = [...listening, parseAddress(announce)?.host]
  const { promise, resolve } = Promise.withResolvers<readonly Endpoint[]>()
  const dial = (peers: readonly Endpoint[]): void => {
    for (const peer of peers) {
      const opened = (): void => {
        stream.end()
        resolve(peers)
      }
      const stream = network.connect(peer, ROUND_MS, { opened, data() {}, closed() {} })
    }
  }
  const answers = new Map<string | undefined, readonly Endpoint[]>()
  const failures = new Map<string | undefined, string>()
  const failed = (asked: string, reason: string): void =>
    void failures.set(asked, `${asked} cannot be looked up (${reason})`)
  const withFailures = (text: string): string => [...failures.values(), text].join('. ')
  const answered = (peers: readonly Endpoint[], asked?: string): void => {
    failures.delete(asked)
    answers.set(asked, peers)
    if (peers.some(({ host }) => own.includes(host))) resolve(peers)
    else dial(peers)
  }
  const [dns, members] = [new ListedMembers(network, [], names), new ListedMembers(network, membership.members)]
  const awaited = `${names.join(' or ')} to list its own address (${listening.join(' or ')})`
  for (let round = 0; round < ROUNDS; round++) {
    if (round === QUIET_ROUNDS) {
      const why = withFailures('An older answer from a DNS cache may lack other members')
      warn('TRIBELINE_WAITING', `The member ${name} has not started: it waits for ${awaited}. ${why}`)
    }
    dns.find({ found: answered, failed })
    members.find({ found: dial, failed() {} })
    const peers = await inTime(clock, promise, ROUND_MS)
    if (peers !== undefined) return [...new Set([peers, ...answers.values()])].flat()
    if (hasEnded()) return []
  }
  const remedy = 'In Kubernetes, the headless Service must select this pod, and needs publishNotReadyAddresses: true'
  warn(
    'TRIBELINE_ALONE',
    `The member ${name} has waited in vain for ${awaited}, and may start alone. ${withFailures(remedy)}`,
  )
  return []
}
