import { InvalidOptionError } from '../base/errors.js'
import { accepted, oneOf } from '../base/options.js'
import { noNetwork } from '../base/runtime/no-network.js'
import { HoldingClock } from '../base/runtime/node-clock.js'
import { isUnderTestRunner } from '../base/runtime/node-development.js'
import { createNodeRuntime } from '../base/runtime/node-runtime.js'
import type { Runtime } from '../base/runtime/runtime.js'
import { warn } from '../base/warnings.js'
import type { MembershipOptions } from '../channel/channel-options.js'
import { parseAddress } from '../channel/membership/address-text.js'
import { resolveLimitOptions } from '../storage/limit/limit-options.js'
import { resolvePlacement } from '../storage/placement/placement-options.js'
import type { ClusterOptions, ResolvedClusterOptions } from './cluster-options.js'

/** What a process is to its group. */
export type Mode = NonNullable<ClusterOptions['mode']>

const MODE = oneOf('member', 'member', 'client', 'standalone')
const VARIABLE = 'TRIBELINE_MODE'
/** A client listens on one of so many ports, and at least so far above `receiver.port`. */
const CLIENT_PORTS = 100

/** The option, or else the variable, which does not apply to simulated members. Throws an InvalidOptionError. */
export function modeOf({ mode, runtime }: ClusterOptions): Mode | undefined {
  if (mode !== undefined) return accepted(MODE, mode, 'mode') as Mode
  const value = runtime === undefined ? process.env[VARIABLE]?.trim() : 'member'
  return value ? (accepted(MODE, value, `mode (${VARIABLE})`) as Mode) : undefined
}

/** What a process runs on in this mode. Only a member has a successor, and only a member keeps an idle process alive. */
export function runtimeFor(mode: Mode | undefined, given: Runtime | undefined): Runtime {
  if (mode === undefined || mode === 'member') return given ?? createNodeRuntime()
  const { clock, random, network, memoryLimits } = given ?? { ...createNodeRuntime(), clock: new HoldingClock() }
  // With limits of its own, a small client would evict what the servers have room for.
  if (mode === 'client') return { clock, random, network }
  return { clock, random, network: noNetwork(clock), ...(memoryLimits && { memoryLimits }) }
}

/** Adapts the options of the application's servers to this mode, so that the application needs no branch. */
export function optionsFor(
  mode: Mode | undefined,
  options: ResolvedClusterOptions,
  suffix: string,
): ResolvedClusterOptions {
  if (mode === undefined && isUnderTestRunner()) {
    const risk =
      'A cluster member starts under a test runner. It joins running servers of its group, and keeps the process alive'
    warn('TRIBELINE_TEST_RUNNER', `${risk}. Set ${VARIABLE}=standalone, or to member if that is meant`)
  }
  if (mode === undefined || mode === 'member') return options
  const common = { ...options, mode, rebalance: options.rebalance && { ...options.rebalance, agentPort: 0 } }
  return mode === 'client' ? asClient(common, `client-${suffix}`) : asStandalone(common)
}

/** It must take neither the name, the port nor the disk of a server on its host. */
function asClient(options: ResolvedClusterOptions, name: string): ResolvedClusterOptions {
  const { channel, sessions, placement, home } = options
  if (home?.isInMembers === true)
    throw new InvalidOptionError(
      'mode',
      "'member' or 'standalone' with Tomcat, which counts every process as a copy",
      'client',
    )
  const { port, autoBind, announce = 'auto' } = channel.receiver
  const above = port + Math.max(autoBind, CLIENT_PORTS)
  const receiver = {
    ...channel.receiver,
    port: port === 0 || above > 65_535 ? 0 : above,
    autoBind: CLIENT_PORTS,
    // A published port leads to a server.
    announce: parseAddress(announce)?.port === undefined ? announce : 'auto',
  }
  const ack = (sessions.ack as string) === 'stored' ? 'applied' : sessions.ack
  return {
    ...options,
    channel: { ...channel, name, receiver, isGuest: true, isClient: true },
    sessions: { ...sessions, ack, expireSessionsOnShutdown: false },
    placement: { ...placement, place: { ...placement.place, weight: 0, holdsAll: false } },
    limit: resolveLimitOptions({}),
    storage: undefined,
  }
}

function asStandalone({ quorum: _quorum, ...options }: ResolvedClusterOptions): ResolvedClusterOptions {
  const { channel, placement, replication, storage } = options
  return {
    ...options,
    channel: {
      ...channel,
      isStandalone: true,
      membership: { ...channel.membership, service: 'static', members: [], dns: [] },
      receiver: { ...channel.receiver, address: '127.0.0.1', announce: 'auto' },
    },
    replication: { ...replication, joinTimeoutMs: 0 },
    // Partitions would only delay the start, unless the disk has some.
    placement: storage ? { ...placement, place: { ...placement.place, weight: 1 } } : resolvePlacement({}, 0, ''),
    home: options.home?.isInMembers === true ? undefined : options.home,
  }
}

/**
 * Warns if the mode is likely to be a mistake. `listed`: the discovery options before {@link optionsFor} has removed them.
 * `servers`: how many a cluster has found at its start.
 */
export function warnOfMode(
  { mode, home, storage, channel }: ResolvedClusterOptions,
  { members, dns = [] }: MembershipOptions,
  servers: number,
): void {
  if (home !== undefined) return
  const remedy = `If this process is a server of a group, remove that mode from ${VARIABLE} or the option mode`
  if (mode === 'standalone' && process.env['NODE_ENV'] === 'production') {
    // A disk keeps the sessions of a single server, but does not share them with the listed ones.
    if ([members, dns].flat().length > 0) {
      const effect =
        'In mode standalone, this process ignores membership.members and membership.dns, and shares no sessions'
      warn('TRIBELINE_STANDALONE', `${effect}. ${remedy}`)
    } else if (storage === undefined) {
      const risk = 'In mode standalone, the sessions exist only in this process, and a restart logs everybody out'
      warn('TRIBELINE_STANDALONE', `${risk}. ${remedy}. Otherwise give persist a folder, or set sessions.home`)
    }
  }
  if (mode === 'client' && storage === undefined && servers === 0) {
    const found = `This process has the mode client, and has found no member of the group ${channel.group} that stores sessions`
    const otherwise = `Otherwise run "tribeline doctor", or set ${VARIABLE}=standalone if it needs no group`
    warn('TRIBELINE_ALONE', `${found}, so its writes are lost when it exits. ${remedy}. ${otherwise}`)
  }
}
