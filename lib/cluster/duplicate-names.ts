import { OVERLAP_MS } from '../admin/report.js'
import type { Clock } from '../base/runtime/runtime.js'
import { Warnings } from '../base/warnings.js'
import type { Member } from '../channel/membership/member.js'

interface DuplicateNamesDeps {
  readonly clock: Clock
  local(): Member
  members(): readonly Member[]
  /** Whether this member is in service and not about to leave. */
  isStaying(): boolean
}

/**
 * Emits one process warning if another member has the same name as this one and both stay in service. Only the one that
 * started first warns, because at a restart it would leave.
 */
export class DuplicateNames {
  readonly #deps: DuplicateNamesDeps
  readonly #warnings = new Warnings()

  constructor(deps: DuplicateNamesDeps) {
    this.#deps = deps
    for (const member of deps.members()) this.added(member)
  }

  /** Call it for each member that joins. */
  added({ id, name }: Member): void {
    const local = this.#deps.local()
    if (name !== local.name || id < local.id) return
    this.#deps.clock.setTimer(OVERLAP_MS, () => {
      const other = this.#deps.members().find(member => member.id === id)
      if (other !== undefined && this.#deps.isStaying()) this.#warn(other)
    })
  }

  #warn({ name, host, port }: Member): void {
    const local = this.#deps.local()
    this.#warnings.emit(
      'TRIBELINE_DUPLICATE_NAME',
      `The members at ${host}:${port} and ${local.host}:${local.port} have the same name, ${JSON.stringify(name)}. ` +
        'Give each process its own name. Load balancers tell members apart by it, and a member that returns after an ' +
        'absence could be taken for a restart of the other one.',
    )
  }
}
