import { Buffer } from 'node:buffer'
import type { Clock, Random } from '../../base/runtime/runtime.js'
import type { Member, MemberId } from '../../channel/membership/member.js'
import type { SendReceipt, Topic } from '../../channel/topic.js'
import type { Announcement, Announcements } from './announcements.js'
import type { Introductions } from './introductions.js'
import type { Note } from './notes.js'
import type { PlacementRules } from './rules.js'

const ASKED_MS = 8_000

/** What the gossip needs from outside. */
export interface AnnouncementGossipDeps {
  readonly clock: Clock
  readonly random: Random
  readonly rules: PlacementRules
  readonly topic: Topic
  readonly announcements: Announcements
  readonly introductions: Introductions
  send(note: Note, to?: readonly MemberId[], settled?: (receipt: SendReceipt) => void): void
}

/** Spreads announcements, also those of members that the receiver cannot reach. */
export class AnnouncementGossip {
  readonly #deps: AnnouncementGossipDeps
  /** The hashes in the latest heartbeats. On the ring, only in those that came since the last comparison. */
  readonly #hashes = new Map<Member, Buffer>()
  /** Members that have not acknowledged a request yet, and until when they get no other. Each one has a long response. */
  readonly #asked = new Map<MemberId, number>()

  constructor(deps: AnnouncementGossipDeps) {
    this.#deps = deps
  }

  /** Sends announcements. Default: to all. A member that refuses them has no partitions. */
  announce(all: readonly Announcement[], to?: readonly MemberId[]): void {
    const { introductions, send } = this.#deps
    const noteRefusals = ({ faulty }: SendReceipt): void => {
      for (const { member, reason } of faulty) if (reason === 'rejected') introductions.refused(member.id)
    }
    // Only an unknown member must acknowledge. On a busy host, each late acknowledgement causes an echo.
    const areKnown = to?.every(id => introductions.knows(id)) ?? introductions.isComplete
    send({ kind: 'announcements', all }, to, areKnown ? undefined : noteRefusals)
  }

  /**
   * Sends a new member the announcements of the others. In a large group only those with copies, so that a common start
   * stays cheap. A member that
   * `isStarting` cannot know yet whether the group is large, so it adds only those with a disk.
   */
  greet(to: MemberId, isStarting: boolean): void {
    const { group, local } = this.#deps.topic
    const matters = ({ id, open, disk }: Announcement): boolean =>
      id === local.id || open.size > 0 || (!group.isLargeGroup && (!isStarting || disk !== undefined))
    this.announce(this.#newerThan(new Map()).filter(matters), [to])
  }

  /** Sends a member the announcements that it lacks if it knows these versions. */
  respond(versions: ReadonlyMap<MemberId, number>, to: MemberId): void {
    const all = this.#newerThan(versions)
    if (all.length > 0) this.#deps.send({ kind: 'announcements', all }, [to])
  }

  /** Heartbeats carry a hash of the versions. Their list is long, and is sent only if the hashes differ. */
  advertise(): Buffer {
    const { announcements, clock } = this.#deps
    const bytes = Buffer.alloc(4)
    bytes.writeUInt32BE(announcements.hash(clock.monotonic()))
    return bytes
  }

  advertised(bytes: Uint8Array, from: Member): void {
    this.#hashes.set(from, Buffer.from(bytes))
  }

  /**
   * Asks one member for news of members that this one does not see. Members that have not announced themselves are asked,
   * too: they may not have noticed that this one had lost them.
   */
  compare(): void {
    const { topic, announcements, introductions, random, clock } = this.#deps
    const { missing } = introductions
    const nowMs = clock.monotonic()
    for (const [id, untilMs] of this.#asked) if (untilMs <= nowMs) this.#asked.delete(id)
    for (const id of missing.filter(one => !this.#asked.has(one))) {
      this.announce([announcements.get(topic.local.id) as Announcement], [id])
      this.#ask(
        id,
        announcements.versions(nowMs).filter(([one]) => !missing.includes(one)),
      )
    }
    const own = this.advertise()
    // On the ring, most members' hashes come seldom. Otherwise a missing one means that the member is new.
    const members = topic.members.filter(one => !(this.#hashes.get(one)?.equals(own) ?? topic.group.isOnRing))
    for (const one of this.#hashes.keys())
      if (topic.group.isOnRing || !topic.members.includes(one)) this.#hashes.delete(one)
    const member = members[random.uint32() % Math.max(1, members.length)]
    if (member !== undefined && !this.#asked.has(member.id)) this.#ask(member.id, announcements.versions(nowMs))
  }

  #ask(id: MemberId, versions: ReturnType<Announcements['versions']>): void {
    this.#asked.set(id, this.#deps.clock.monotonic() + ASKED_MS)
    this.#deps.send({ kind: 'versions', versions }, [id], ({ outcome }) => {
      if (outcome !== 'unknown') this.#asked.delete(id)
    })
  }

  #newerThan(versions: ReadonlyMap<MemberId, number>): Announcement[] {
    const { announcements, clock, rules, topic } = this.#deps
    const all = announcements.newerThan(versions, clock.monotonic())
    return rules.forward ? all : all.filter(({ id }) => id === topic.local.id)
  }
}
