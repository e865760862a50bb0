import { ListenError } from '../base/errors.js'
import { isProduction } from '../base/runtime/node-development.js'
import type { Network, Runtime } from '../base/runtime/runtime.js'
import { inTime } from '../base/runtime/time-limit.js'
import { warn } from '../base/warnings.js'
import { CHOICE_MS, discover } from './address-choice.js'
import type { ChannelOptions } from './channel-options.js'
import { isAddress, isLoopback, isWildcard, parseAddress } from './membership/address-text.js'
import { outsideAddresses } from './membership/own-address.js'

type Options = Pick<ChannelOptions, 'receiver' | 'membership' | 'isCommand'>

const NO_NETWORK =
  'This host has no network that leads to the listed members. Start the process again when the network is up ' +
  "(with systemd: After=network-online.target). If all members run on this host, set receiver.address to '127.0.0.1'"

/**
 * A member that starts without the network to its listed peers would be ready with an empty copy, and keep an address that nobody
 * reaches. In production, the network may only be late, so the start fails. Elsewhere the host may be a laptop, which gets a warning.
 *
 * @throws {ListenError}
 */
export async function checkNetwork(runtime: Pick<Runtime, 'clock' | 'network'>, options: Options): Promise<void> {
  // A sandbox may forbid the list of addresses.
  const checked = isOffline(runtime, options).catch(() => false)
  if (!isProduction() || options.isCommand === true) void checked.then(isOff => isOff && warnOfNoNetwork())
  else if (await checked) throw new ListenError(NO_NETWORK)
}

/** For a member outside production that has started all the same. */
export function warnOfNoNetwork(): void {
  const effect = 'This host has no network, so the member finds only members on this host'
  warn('TRIBELINE_NO_NETWORK', `${effect}. Restart it when the network is back, if it should find others`)
}

async function isOffline(
  { clock, network }: Pick<Runtime, 'clock' | 'network'>,
  { receiver, membership }: Options,
): Promise<boolean> {
  // Any other address is meant for this host alone, or the start fails while it is missing.
  if (receiver.address !== 'auto' && !isWildcard(receiver.address)) return false
  const peers = [membership.members, membership.dns ?? []].flat().flatMap(text => parseAddress(text)?.host ?? [])
  if (peers.every(isLoopback)) return false
  const own = outsideAddresses(network)
  // So most members start without a lookup.
  if (own.length > 0 && peers.some(host => !isAddress(host) || own.includes(host))) return false
  const { known, listed, sources } = discover(network, own, membership)
  const hasAll = (await inTime(clock, known, CHOICE_MS)) === true
  if ([...sources].some(source => source !== undefined && !isLoopback(source))) return false
  if (own[0] === undefined) return !hasAll || ![...listed].every(isLoopback)
  // A bridge for containers often has its address before the real interface does.
  return hasAll && (await findsRoutes(network, own[0]))
}

/** A sandbox may forbid the sockets that find routes. Otherwise there is always one to the host's own address. */
async function findsRoutes(network: Network, own: string): Promise<boolean> {
  return (await network.sourceAddress({ host: own, port: 1 })) !== undefined
}
