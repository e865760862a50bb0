import { Buffer } from 'node:buffer'
import { AdminService } from '../admin/index.js'
import type { Clock } from '../base/runtime/runtime.js'
import { sleep } from '../base/runtime/time-limit.js'
import type { Channel } from '../channel/channel.js'
import { onThisHost } from '../channel/membership/this-host.js'
import type { ClusterOptions } from '../cluster/cluster-options.js'
import { createCommandChannel } from '../cluster/create.js'
import { clusterOptionsOf, explained, GROUP_FLAGS, RECEIVER_FLAGS } from './cluster-flags.js'
import { type AnyValues, type Call, ExitCode, type Flags, type Values } from './command.js'
import { PROGRAM } from './help.js'
import { aborted } from './stopping.js'

/** What a command needs to ask the members of a group. */
export const CONNECTION_FLAGS: typeof GROUP_FLAGS & typeof RECEIVER_FLAGS = { ...GROUP_FLAGS, ...RECEIVER_FLAGS }

/** The members of a group, as a command sees them. */
export interface Connection {
  readonly channel: Channel
  readonly admin: AdminService
}

const FIND_MS = 10_000
/** Members that are found name the others. Nobody new for this long means that all are there. */
const QUIET_MS = 500
/** A busy member needs longer for its handshake. */
const BUSY_MS = 3_000
const HINT_MS = 4_000
const POLL_MS = 50

/**
 * Connects to the members of the group, without sessions of its own, and runs something. Ends the connection behind it, also
 * if the user interrupts.
 */
export async function connected(
  { values, terminal, runtime, stop }: Call<AnyValues & Values<typeof CONNECTION_FLAGS>>,
  flags: Flags,
  name: string,
  use: (connection: Connection) => Promise<ExitCode>,
): Promise<ExitCode> {
  const given = clusterOptionsOf(flags, values, terminal)
  const isSecured = given.secret !== undefined || given.tls !== undefined
  const options: ClusterOptions = {
    name: `${name}-${Buffer.from(runtime.random.bytes(3)).toString('hex')}`,
    ...given,
    ...(isSecured ? {} : ofThisHost(given)),
    runtime: isSecured ? runtime : { clock: runtime.clock, random: runtime.random, network: onThisHost(runtime) },
  }
  const channel = await explained(flags, () => createCommandChannel(options))
  const hint = runtime.clock.setTimer(HINT_MS, () => {
    if (channel.hosts.length === 0) terminal.warn(`Waiting for a member of the group ${options.group ?? 'tribeline'}`)
  })
  try {
    await channel.start()
    const isFound = await Promise.race([membersFound(channel, runtime.clock), aborted(stop)])
    hint.cancel()
    if (isFound === undefined) return ExitCode.interrupted
    if (!isFound) {
      const where = isSecured
        ? '. --group and the secret must be those of the members'
        : ' on this host. Without --secret-file, other hosts are not asked. ' +
          'If the group has a secret, pass it with that flag or in CLUSTER_SECRET'
      terminal.warn(`No member of the group ${options.group ?? 'tribeline'} was found${where}.`)
      terminal.warn(`To find out why: ${PROGRAM} doctor, with the same options`)
      return ExitCode.nobody
    }
    const code = await Promise.race([use({ channel, admin: AdminService.of(channel) }), aborted(stop)])
    return code ?? ExitCode.interrupted
  } finally {
    hint.cancel()
    await channel.stop()
  }
}

/** Nobody elsewhere can connect, and heartbeats stay here. */
function ofThisHost({ receiver, membership }: ClusterOptions): Pick<ClusterOptions, 'receiver' | 'membership'> {
  return { receiver: { address: '127.0.0.1', ...receiver }, membership: { ...membership, ttl: 0 } }
}

async function membersFound(channel: Channel, clock: Clock): Promise<boolean> {
  // It counts its polls, so that a pause of this process does not use up the time.
  for (let known = 0, changedMs = 0, nowMs = POLL_MS; ; nowMs += POLL_MS) {
    await sleep(clock, POLL_MS)
    const { length } = channel.hosts
    if (length !== known) changedMs = nowMs
    known = length
    if (known > 0 && nowMs - changedMs >= (channel.group.unmet.length > 0 ? BUSY_MS : QUIET_MS)) return true
    if (known === 0 && nowMs >= FIND_MS) return false
  }
}
