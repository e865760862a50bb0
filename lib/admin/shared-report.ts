import { bytesText, countOf, numberOf } from './figures.js'
import { unitOf } from './keys/key-requests.js'
import type { MemberStatus } from './requests.js'

const IN_MINORITY =
  'The members reach less than half of the hosts. If the others still run, fix the network. ' +
  'If they are gone, start replacements, or stop all remaining servers and then start them again, which loses data that is only in memory'

/** A map, counters, a leader or a deployed file, as all members together see it. */
export interface SharedReport {
  readonly kind: 'map' | 'counters' | 'leader' | 'file'
  readonly name: string
  /** Its size, who leads, or its versions, for people. The status of each member has the metrics. */
  readonly summary: string
  /** What limits the size of a map, of counters or of presence, for people. */
  readonly limit?: string
  /** Names of the members that have it. */
  readonly members: readonly string[]
}

/** Presence or a pub/sub bus, as all members together see it. */
export interface RealtimeReport extends Omit<SharedReport, 'kind'> {
  readonly kind: 'presence' | 'pubsub'
}

/** Ordered by kind and name. */
export function sharedReportsOf(statuses: readonly MemberStatus[]): SharedReport[] {
  const maps = (['map', 'counters'] as const).flatMap(kind =>
    rowsOf(
      kind,
      grouped(statuses, ({ shared }) => shared.maps.filter(map => map.kind === kind)),
      copies => {
        const most = (figure: 'keys' | 'bytes' | 'evictions'): number => Math.max(...copies.map(copy => copy[figure]))
        // In a flood, several members evict the same key.
        const evictions = most('evictions')
        const copying = namesOf(copies.filter(({ isReady }) => !isReady))
        return [
          countOf(most('keys'), unitOf(kind)),
          bytesText(most('bytes')),
          ...(evictions > 0 ? [`${numberOf(evictions)} evicted`] : []),
          ...(copying === '' ? [] : [`being copied to ${copying}`]),
        ].join(', ')
      },
      copies => {
        const [maxSize, maxBytes] = [leastOf(copies, 'maxSize'), leastOf(copies, 'maxBytes')]
        const limits = [maxSize && countOf(maxSize, unitOf(kind)), maxBytes && `${bytesText(maxBytes)} shared`]
        return limits.filter(Boolean).join(', ') || 'none'
      },
    ),
  )
  const leaders = rowsOf('leader', candidatesOf(statuses), candidates => {
    const leading = candidates.filter(({ isLeader }) => isLeader)
    return `${namesOf(leading) || 'nobody'} ${leading.length > 1 ? 'lead' : 'leads'}`
  })
  const files = rowsOf(
    'file',
    grouped(statuses, ({ shared }) => shared.deploy?.files),
    copies => {
      const versions = [...new Set(copies.map(({ version }) => version))].sort((a, b) => b - a)
      const on = (version: number): string => ` on ${namesOf(copies.filter(copy => copy.version === version))}`
      return versions.map(version => `version ${version}${versions.length > 1 ? on(version) : ''}`).join('; ')
    },
  )
  return [...maps, ...leaders, ...files]
}

/** Ordered by kind and name. */
export function realtimeReportsOf(statuses: readonly MemberStatus[]): RealtimeReport[] {
  const presence = rowsOf(
    'presence',
    grouped(statuses, ({ shared }) => shared.presence),
    copies => {
      const entries = Math.max(...copies.map(copy => copy.entries))
      const refusals = copies.reduce((sum, copy) => sum + copy.refusals, 0)
      const copying = namesOf(copies.filter(({ isReady }) => !isReady))
      return [
        `${numberOf(entries)} ${entries === 1 ? 'entry' : 'entries'}`,
        bytesText(Math.max(...copies.map(copy => copy.bytes))),
        ...(refusals > 0 ? [`${numberOf(refusals)} refused`] : []),
        ...(copying === '' ? [] : [`being copied to ${copying}`]),
      ].join(', ')
    },
    copies => {
      const maxBytes = leastOf(copies, 'maxBytes')
      return maxBytes ? `${bytesText(maxBytes)} for each member` : 'none'
    },
  )
  const pubsubs = rowsOf(
    'pubsub',
    grouped(statuses, ({ shared }) => shared.pubsubs),
    all => {
      const sum = (figure: 'published' | 'gaps'): string => numberOf(all.reduce((total, one) => total + one[figure], 0))
      return `${sum('published')} published, ${sum('gaps')} ${sum('gaps') === '1' ? 'gap' : 'gaps'}`
    },
  )
  return [...presence, ...pubsubs]
}

/** Names that nobody leads, and files that are not deployed. */
export function sharedProblemsOf(statuses: readonly MemberStatus[]): string[] {
  const asked = new Set(statuses.map(({ name }) => name))
  // A member that has not responded may lead.
  const haveAllResponded = statuses.every(({ servers }) => servers.every(name => asked.has(name)))
  const leaderless = [...candidatesOf(statuses)].flatMap(([name, all]) => {
    const ready = all.filter(one => !one.isNew && one.member.state === 'ready')
    if (ready.length === 0 || all.some(one => one.isLeader)) return []
    const problem = `Nobody leads ${name}, so its jobs do not run`
    // A member knows this without the others, so its own metrics show it too.
    if (ready.every(one => one.isInMinority)) return `${problem}. ${IN_MINORITY}`
    return haveAllResponded ? `${problem}. Check that half of the hosts, or its quorum, are running and connected` : []
  })
  return [
    ...leaderless,
    ...statuses.flatMap(({ name, shared }) => shared.deploy?.problems.map(text => `On ${name}, ${text}`) ?? []),
  ]
}

/** Names a map or counters with keys that would end with this member, although other servers go on. */
export function onlyCopyOf(own: MemberStatus, others: readonly MemberStatus[]): string | undefined {
  if (others.length === 0) return undefined
  const copies = others.flatMap(({ shared }) => shared.maps.filter(({ isReady }) => isReady))
  const only = own.shared.maps.find(
    ({ kind, name, keys, isPersisted }) =>
      keys > 0 && isPersisted !== true && !copies.some(copy => copy.kind === kind && copy.name === name),
  )
  return only && `the ${only.kind} ${JSON.stringify(only.name)}`
}

type OfMember<T> = T & { readonly member: MemberStatus }

function candidatesOf(statuses: readonly MemberStatus[]) {
  return grouped(statuses, ({ shared }) => shared.leaders)
}

function grouped<T extends { readonly name: string }>(
  statuses: readonly MemberStatus[],
  partsOf: (status: MemberStatus) => readonly T[] | undefined,
): Map<string, OfMember<T>[]> {
  const byName = new Map<string, OfMember<T>[]>()
  for (const member of statuses) {
    for (const part of partsOf(member) ?? [])
      byName.set(part.name, [...(byName.get(part.name) ?? []), { ...part, member }])
  }
  return byName
}

function rowsOf<T, Kind extends string>(
  kind: Kind,
  byName: ReadonlyMap<string, OfMember<T>[]>,
  summaryOf: (parts: readonly OfMember<T>[]) => string,
  limitOf?: (parts: readonly OfMember<T>[]) => string,
): (Omit<SharedReport, 'kind'> & { readonly kind: Kind })[] {
  return [...byName]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, parts]) => ({
      kind,
      name,
      summary: summaryOf(parts),
      ...(limitOf && { limit: limitOf(parts) }),
      members: parts.map(one => one.member.name).sort(),
    }))
}

/** The lowest limit that a member has, or 0 if none has one. */
function leastOf<Name extends string>(copies: readonly { readonly [N in Name]?: number }[], name: Name): number {
  const limits = copies.flatMap(copy => copy[name] ?? [])
  return limits.length === 0 ? 0 : Math.min(...limits)
}

function namesOf(parts: readonly OfMember<unknown>[]): string {
  return parts
    .map(({ member }) => member.name)
    .sort()
    .join(', ')
}
