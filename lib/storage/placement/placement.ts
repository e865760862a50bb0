import { hashText } from '../../base/collections/hash64.js'

/** What decides which partitions a member gets. */
export interface Place {
  readonly name: string
  /** Its share of the partitions, compared with other members. 0: none. */
  readonly weight: number
  /** Backups of a member are stored in another group than its own, if there is one. */
  readonly replicationGroup: string
  /** If set, backups of this member are stored in this group, if it has members. */
  readonly backupGroup?: string | undefined
  /** Members with the same location can fail together, such as processes on one host. */
  readonly location: string
  /** It also owns all partitions that it would not get: it runs with `manager: 'delta'`. */
  readonly holdsAll?: boolean | undefined
}

/** How partitions are assigned. All members must use the same values. */
export interface PlacementOptions {
  readonly partitions: number
  /** Number of copies of each partition besides the primary's. */
  readonly backupCopies: number
  /**
   * `spread`: the backups of a member's partitions are stored on many members. `paired`: all of them are on the same ones, so
   * that it is easy to say where.
   */
  readonly backupChoice: 'spread' | 'paired'
}

/** A member owns at most this many times its fair share, if others have room. */
const SHARE_MAX = 1.15

type Role = 'primary' | 'backup'

/** A member that can own partitions. */
interface Candidate extends Place {
  /** How many more partitions it has room for. */
  readonly room: Record<Role, number>
  /** Its score for the partition that is being assigned. */
  score: number
}

/**
 * Computes who owns each partition: the names of its members, the primary first. The same members give the same result on
 * every member, and few partitions move when a member comes or goes (weighted rendezvous hashing with bounded loads).
 */
export function placement(members: readonly Place[], options: PlacementOptions): readonly (readonly string[])[] {
  const { partitions, backupCopies, backupChoice } = options
  const able = candidatesOf(members, options)
  if (able.length === 0) return Array.from({ length: partitions }, () => [])
  const fullReplicas = able.filter(({ holdsAll }) => holdsAll === true)
  const partners = backupChoice === 'paired' ? partnersOf(able, backupCopies) : undefined
  return Array.from({ length: partitions }, (_, partition) => {
    for (const member of able) member.score = scoreOf(member, partition)
    const primary = choose(able, 'primary')
    const backups = [...(partners?.get(primary) ?? [])]
    while (partners === undefined && backups.length < backupCopies) {
      const candidates = backupsFor(primary, able, backups)
      if (candidates.length === 0) break
      backups.push(choose(candidates, 'backup'))
    }
    return [...new Set([primary, ...backups, ...fullReplicas])].map(({ name }) => name)
  })
}

function candidatesOf(members: readonly Place[], { partitions, backupCopies }: PlacementOptions): Candidate[] {
  const able = members.filter(({ weight }) => weight > 0).sort((a, b) => (a.name < b.name ? -1 : 1))
  const weights = able.reduce((sum, { weight }) => sum + weight, 0)
  return able.map(member => {
    const roomFor = (copies: number): number => Math.ceil(SHARE_MAX * ((copies * partitions * member.weight) / weights))
    return { ...member, room: { primary: roomFor(1), backup: roomFor(backupCopies) }, score: 0 }
  })
}

/** Gives the partition to the member with the highest score among those that have room, or among all if none has. */
function choose(from: readonly Candidate[], role: Role): Candidate {
  const free = preferred(from, ({ room }) => room[role] > 0)
  const chosen = free.reduce((best, member) => (member.score <= best.score ? best : member))
  chosen.room[role]--
  return chosen
}

/** For each member its partners: the candidates that the fewest others have chosen, in the order of their names. */
function partnersOf(able: readonly Candidate[], backupCopies: number): ReadonlyMap<Candidate, readonly Candidate[]> {
  const chosen = new Map(able.map(member => [member, 0]))
  const timesChosen = (member: Candidate): number => chosen.get(member) as number
  const partners = new Map<Candidate, readonly Candidate[]>()
  for (const member of able) {
    const own: Candidate[] = []
    while (own.length < backupCopies) {
      const candidates = backupsFor(member, able, own)
      const least = Math.min(...candidates.map(timesChosen))
      const partner = candidates.find(candidate => timesChosen(candidate) === least)
      if (partner === undefined) break
      chosen.set(partner, least + 1)
      own.push(partner)
    }
    partners.set(member, own)
  }
  return partners
}

/** Who can own the next backup: the right group counts most, then another location than those of the copies so far. */
function backupsFor(primary: Candidate, able: readonly Candidate[], taken: readonly Candidate[]): readonly Candidate[] {
  const others = able.filter(member => member !== primary && !taken.includes(member))
  const { backupGroup, replicationGroup } = primary
  const group = preferred(others, other =>
    backupGroup === undefined ? other.replicationGroup !== replicationGroup : other.replicationGroup === backupGroup,
  )
  return preferred(group, ({ location }) => [primary, ...taken].every(copy => copy.location !== location))
}

function preferred(members: readonly Candidate[], test: (member: Candidate) => boolean): readonly Candidate[] {
  const some = members.filter(test)
  return some.length > 0 ? some : members
}

/** A member with twice the weight has the highest score twice as often. */
function scoreOf({ name, weight }: Place, partition: number): number {
  const fraction = ((hashText(`${partition}/${name}`, 0) >>> 0) + 0.5) / 0x1_0000_0000
  return -weight / Math.log(fraction)
}
