import { countOf } from '../admin/figures.js'
import type { ClusterReport } from '../admin/index.js'
import type { MigrationStatus } from '../http/stores/migrate/migrations.js'
import { printable } from './terminal.js'

/** What `status` says of the members with the option `migrate`. */
export function migrationLines({ members }: ClusterReport): string[] {
  return members.flatMap(({ name, status }) =>
    (status?.migrations ?? []).map(one =>
      printable(`Migration on ${name}${one.prefix && ` (${one.prefix})`}: ${progressOf(one)}`),
    ),
  )
}

function progressOf({ read, lastFullPass }: MigrationStatus): string {
  if (read === 'cluster') return 'step 2'
  if (lastFullPass === undefined) return 'step 1, no full pass yet'
  const { startedAtMs, includesIdle, isListConfirmed, skipped, withoutRoom } = lastFullPass
  return [
    `step 1, the last full pass started at ${new Date(startedAtMs).toISOString()}`,
    ...(skipped > 0 ? [`It could not copy ${countOf(skipped, 'session')}`] : []),
    ...(withoutRoom > 0
      ? [`There is no room for ${countOf(withoutRoom, 'idle session')} (sessions.maxMemoryBytes or maxActiveSessions)`]
      : []),
    ...(includesIdle
      ? []
      : ['Not all idle sessions were copied: stay in step 1 for one session lifetime, or set migrate.ids']),
    ...(includesIdle && isListConfirmed === false
      ? ['The list of idle sessions is unconfirmed: wait for a visitor and a further pass']
      : []),
  ].join('. ')
}
