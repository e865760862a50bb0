import test from 'ava'
import {
  AnnouncementGossip,
  type AnnouncementGossipDeps,
} from '../../../../lib/storage/placement/announcement-gossip.js'
import { type Announcement, Announcements } from '../../../../lib/storage/placement/announcements.js'
import type { Note } from '../../../../lib/storage/placement/notes.js'
import { ALL_PLACEMENT_RULES } from '../../../../lib/storage/placement/rules.js'

const KNOWN: readonly Partial<Announcement>[] = [
  { id: 'self' },
  { id: 'empty' },
  { id: 'disk', disk: { isOpen: false, formerName: undefined } },
  { id: 'holder', open: new Map([[0, { openedAtMs: 1, isComplete: true, isRestored: false }]]) },
]

for (const [when, isLargeGroup, isStarting, expected] of [
  ['in a small group', false, false, ['self', 'empty', 'disk', 'holder']],
  ['while the member starts', false, true, ['self', 'disk', 'holder']],
  ['in a large group', true, false, ['self', 'holder']],
] as const) {
  test(`${when}, a new member is told of ${expected.join(', ')}`, t => {
    const announcements = new Announcements('self')
    for (const one of KNOWN) announcements.learn({ version: 1, awayMs: 0, open: new Map(), ...one } as Announcement, 0)
    const told: string[] = []
    const gossip = new AnnouncementGossip({
      clock: { monotonic: () => 0 },
      rules: ALL_PLACEMENT_RULES,
      topic: { group: { isLargeGroup }, local: { id: 'self' } },
      introductions: { knows: () => true },
      announcements,
      send: (note: Note) => told.push(...(note.kind === 'announcements' ? note.all.map(({ id }) => id) : [])),
    } as unknown as AnnouncementGossipDeps)
    gossip.greet('new', isStarting)
    t.deepEqual(told, [...expected])
  })
}
