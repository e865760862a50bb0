import type { AdminParts } from '../admin/admin-host.js'
import type { Channel } from '../channel/channel.js'
import { decodeText } from '../channel/wire/text.js'
import { PRINCIPAL } from '../sessions/session/principal.js'
import { idIn } from '../sessions/session/session.js'
import { whyOf } from '../sessions/session/session-ending.js'
import type { SessionLayer } from './session-layer.js'

const NAMED_MAX = 5

/** What the administration needs to know of the backend. */
export function adminPartsOf({ backend, replicated, limit }: SessionLayer): AdminParts {
  const { store, index, topology } = backend
  return {
    store,
    external: topology.kind === 'external' ? index : undefined,
    weightOf: id => (topology.weightOf === undefined ? 1 : topology.weightOf(id)),
    isFull: () => limit?.isFull,
    isForeign: key => topology.foreign?.has(key) === true,
    lacksSessions() {
      if (topology.foreign !== undefined)
        return !store.ready || topology.foreign.status().members.some(({ isSilent }) => isSilent)
      return topology.placement() === undefined ? !backend.hasAllLocally : topology.isCovered === false
    },
    // A listener of the users' event `ended` would make this member watch every session in its near cache.
    onForcedLogout: listener =>
      replicated.onChange(change => {
        if (change.kind !== 'removed' || whyOf(change) !== 'forced' || idIn(change.before) === undefined) return
        const principal = change.before?.get(PRINCIPAL)
        listener(principal && decodeText(principal))
      }),
  }
}

/** What a member that has not started waits for, as the end of a sentence. */
export function awaitedAtStart(
  { backend: { topology }, replicated, storage }: SessionLayer,
  { local, hosts }: Channel,
): string {
  const { replica } = replicated.scope
  if (storage?.isReading === true) return 'its disk to be read'
  const disks = replica.kept.awaited.pending
  if (disks.length > 0) return `${listed(disks)}, whose disk may have newer sessions (option awaitMembersMs)`
  if (replica.ready && topology.foreign !== undefined) {
    const { product, members } = topology.foreign.status()
    return `the sessions of the ${product} cluster${members.length === 0 ? '' : ` (${listed(members.map(({ address }) => address))})`}`
  }
  const owners = [local, ...hosts].filter(({ id }) => topology.weightOf?.(id) !== 0)
  if (owners.length === 0) return 'a session server, because every member that it has found has sessions.weight 0'
  const donors = (replica.ready ? owners : hosts).filter(({ id }) => id !== local.id).map(({ name }) => name)
  return donors.length === 0 ? 'other members to respond' : `${listed(donors)} to respond and to finish copying`
}

function listed(names: readonly string[]): string {
  const rest = names.length - NAMED_MAX
  return names.slice(0, NAMED_MAX).join(', ') + (rest > 0 ? ` and ${rest} more` : '')
}
