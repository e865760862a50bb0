import type { AdminParts } from '../admin/admin-host.js'
import { decodeText } from '../channel/wire/text.js'
import { PRINCIPAL } from '../sessions/session/principal.js'
import { idIn } from '../sessions/session/session.js'
import { whyOf } from '../sessions/session/session-ending.js'
import type { SessionLayer } from './session-layer.js'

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
