import type { Channel } from '../../lib/channel/channel.js'
import type { Member } from '../../lib/channel/membership/member.js'
import { NOTHING_WANTED } from '../../lib/channel/receipt-rules.js'
import type { Topic, TopicListener } from '../../lib/channel/topic.js'
import { SeenRetirements } from '../../lib/http/requests/admit/seen-retirement.js'
import type { SessionHost } from '../../lib/http/requests/session-host.js'
import { untilCaughtUp } from '../../lib/replication/repair/fresh-waits.js'
import type { Ownership, Topology } from '../../lib/sessions/contract/topology.js'
import { DeltaManager, type DeltaManagerDeps, type ManagerBackend } from '../../lib/sessions/session/delta-manager.js'
import {
  type DeltaManagerOptions,
  resolveDeltaManagerOptions,
} from '../../lib/sessions/session/delta-manager-options.js'
import { IdHistory } from '../../lib/sessions/session/ids/id-history.js'
import { OWN_CODEC } from '../../lib/sessions/session/session-codec.js'
import { idIndexOf } from '../../lib/sessions/session/session-directory.js'
import type { SessionEnvironment } from '../../lib/sessions/session/session-environment.js'
import { UnstoredEnds } from '../../lib/sessions/session/unstored-ends.js'
import { LocalIndex } from '../../lib/sessions/users/local-index.js'
import type { UsersOptions } from '../../lib/sessions/users/login-policy.js'
import type { UsersBackend } from '../../lib/sessions/users/login-strategy.js'
import { UserRecords } from '../../lib/sessions/users/user-records.js'
import { Users } from '../../lib/sessions/users/users.js'
import { MemoryRecordStore } from './memory-record-store.js'
import { SMALL_GROUP, SMALL_TOPIC } from './small-group.js'

/** What a test provides. Any part of the manager can be replaced. */
export interface MemberParts
  extends Omit<SessionEnvironment, 'clusterMs'>,
    Partial<Omit<DeltaManagerDeps, 'store' | 'clock' | 'random' | 'onChange'>> {
  readonly name?: string
  /** If set, the users behave as with partitioned sessions. */
  readonly ownership?: () => Ownership | undefined
  readonly onMember?: UsersBackend['onMember']
}

/** A started member with the real manager, history of ids and users, on a store that the test controls. */
export function memoryMember(
  given: MemberParts,
  options?: DeltaManagerOptions,
  usersOptions?: UsersOptions,
): SessionHost {
  const parts = { clusterMs: () => given.clock.wall(), ...given }
  const { name = 'node1', store, clock, random, ids = idIndexOf(store, random.uint32()) } = parts
  const { freshness = { fresh: true, epoch: 0, whenFresh: () => undefined } } = parts
  const { ownership = () => ({ isPrimary: true, isInSync: true }), onMember = () => {} } = parts
  const topology = {
    kind: 'replicated',
    owners: () => [name],
    placement: () => undefined,
    ownership,
  } as unknown as Topology
  const records = new UserRecords(store, 1)
  const index = new LocalIndex({
    ...parts,
    records,
    ownership,
    ids: () => ids.ids(),
    liveKey: id => sessions.find(id)?.key,
  })
  const backend: ManagerBackend = {
    hasAllLocally: true,
    index,
    mayBeSplit: async () => false,
    load: () => undefined,
    peek: () => undefined,
    stateOf: id => (ids.key(id) === undefined ? 'absent' : 'current'),
    placedId: id => id,
    watch() {},
  }
  const receipts = resolveDeltaManagerOptions(options)
  const sessions: DeltaManager = new DeltaManager(
    {
      ids,
      backend,
      freshness,
      freshWaits: { wait: () => untilCaughtUp(freshness) },
      codec: OWN_CODEC,
      history: new IdHistory({
        ...parts,
        seed: 1,
        channel: channelOf(store instanceof MemoryRecordStore ? store : undefined),
        send: { ack: receipts.ack, copies: 1, ackTimeoutMs: 1_000 },
        backend: { ...backend, topology },
        keyOf: id => ids.key(id),
      }),
      unstored: new UnstoredEnds({
        clock,
        checkLogout: logOut => logOut(),
        hasDiskProblem: () => false,
      }),
      oldStores: { areWritten: false, areRead: false, delete: async () => {} },
      missingDisk: () => undefined,
      logins: () => users,
      ...parts,
    },
    options,
  )
  const kind = parts.ownership === undefined ? 'replicated' : 'partitioned'
  const usersBackend = { records, index, topology: { kind, ownership }, watch() {}, onMember } as const
  const users: Users = new Users({ ...parts, sessions, receipts, backend: usersBackend, foundNone() {} }, usersOptions)
  users.start()
  sessions.start()
  return {
    name,
    sessions,
    users,
    members: [],
    cookieSecrets: [],
    startupProblem: undefined,
    routeOf: undefined,
    rebalancer: undefined,
    unknownMembers: undefined,
    seenRetirements: new SeenRetirements(() => sessions.clusterMs()),
    serve() {},
  }
}

/** Carries the notices of the history on the link between the stores, in order with their writes. */
function channelOf(store: MemoryRecordStore | undefined): Channel {
  const memberOf = (id: string): Member => ({ id, name: id, host: '127.0.0.1', port: 1 })
  const local = memberOf(store?.origin ?? 'local')
  const members = store?.peers.map(({ origin }) => memberOf(origin)) ?? []
  const topic = (name: string, listener: TopicListener): Topic => {
    if (store !== undefined) store.onNotice = (payload, from) => listener.receive(payload, memberOf(from))
    const send: Topic['send'] = (payload, _options, settled) => {
      store?.sendNotice(payload)
      settled?.(NOTHING_WANTED)
    }
    return { ...SMALL_TOPIC, name, local, members, clusterTime: () => 0, send, close() {} }
  }
  const channel: Partial<Channel> = { local, members, hosts: members, group: SMALL_GROUP, topic }
  return channel as Channel
}
