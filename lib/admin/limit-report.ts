import { type LimitStatus, NEARLY_FULL, usageOf } from '../state/shared-status.js'
import { bytesText, numberOf } from './figures.js'
import type { MemberStatus } from './requests.js'

const TITLES: Readonly<Record<LimitStatus['kind'], string>> = {
  sessions: 'sessions',
  'session-heap': 'sessions in the heap',
  'session-count': 'number of sessions',
  caches: 'counters and Keyv stores',
  keyv: 'Keyv store',
  presence: 'presence',
  pubsub: 'pub/sub buffers',
}

/** One limit, on the member that uses the largest share of it. */
export interface LimitReport extends LimitStatus {
  readonly member: string
  /** What it limits, for people. */
  readonly title: string
  /** Such as `19.4 MiB of 20.0 MiB`. */
  readonly summary: string
}

/** Each limit once. */
export function limitReportsOf(statuses: readonly MemberStatus[]): LimitReport[] {
  const fullest = new Map<string, LimitReport>()
  for (const report of statuses.flatMap(limitsOf)) {
    const known = fullest.get(report.title)
    if (known === undefined || (usageOf(report) - usageOf(known) || report.used - known.used) > 0)
      fullest.set(report.title, report)
  }
  return [...fullest.values()]
}

/** The limits at which a member will soon refuse new data. One that evicts is meant to be full. */
export function nearlyFullOf(status: MemberStatus): string[] {
  return limitsOf(status)
    .filter(
      limit => usageOf(limit) >= NEARLY_FULL && !limit.evicts && !(limit.kind.startsWith('session') && status.isFull),
    )
    .map(
      limit =>
        `${status.name} uses ${Math.floor(usageOf(limit) * 100)} % of its limit for ${limit.title.replace(/^(number|Keyv)/, 'the $1')}`,
    )
}

function limitsOf({ name: member, limits }: MemberStatus): LimitReport[] {
  return limits.map(limit => {
    const { kind, name, used, max } = limit
    const text = kind === 'session-count' ? numberOf : bytesText
    // A later release may have other kinds.
    const title = (TITLES[kind] ?? kind) + (name === undefined ? '' : ` ${name}`)
    return { ...limit, member, title, summary: `${text(used)}${max === undefined ? ', no limit' : ` of ${text(max)}`}` }
  })
}
