import { createHash } from 'node:crypto'
import test from 'ava'
import * as fc from 'fast-check'
import { type Place, type PlacementOptions, placement } from '../../../../lib/storage/placement/placement.js'

const SPREAD: PlacementOptions = { partitions: 128, backupCopies: 1, backupChoice: 'spread' }

function servers(count: number): Place[] {
  return Array.from({ length: count }, (_, index) => ({
    name: `node${index}`,
    weight: 1,
    replicationGroup: `host${index}`,
    location: `host${index}`,
  }))
}

/** How many partitions each member holds. */
function held(table: readonly (readonly string[])[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const name of table.flat()) counts.set(name, (counts.get(name) ?? 0) + 1)
  return counts
}

test('six servers in two locations and two groups back each other up as the documentation of JEUS shows', t => {
  const members = Object.entries({ A: '1', X: '1', Y: '1', B: '2', C: '2', Z: '2' }).map(([name, location]): Place => {
    const isFinancial = 'ABC'.includes(name)
    const [replicationGroup, backupGroup] = isFinancial ? ['Financial', 'Consulting'] : ['Consulting', 'Financial']
    return { name, location, weight: 1, replicationGroup, backupGroup }
  })
  const pairs = new Map(
    placement(members, { partitions: 1_024, backupCopies: 1, backupChoice: 'paired' }) as [string, string][],
  )
  t.deepEqual(
    [...pairs].sort().map(pair => pair.join('>')),
    ['A>Z', 'B>X', 'C>Y', 'X>B', 'Y>C', 'Z>A'],
  )
})

test('copies lie evenly, and few of them move when a member leaves', t => {
  for (const count of [3, 6, 12]) {
    const before = placement(servers(count), SPREAD)
    const counts = held(before)
    t.true(Math.max(...counts.values()) <= (1.25 * 2 * 128) / count, `${count} members`)
    let moved = 0
    for (const leaving of servers(count)) {
      const after = placement(
        servers(count).filter(({ name }) => name !== leaving.name),
        SPREAD,
      )
      moved += after.flatMap((names, index) => names.filter(name => before[index]?.includes(name) !== true)).length
    }
    // Each of the 256 copies must move once, when its holder leaves.
    t.true(moved <= 1.3 * 256, `${count} members, ${moved} moved`)
  }
})

const place = fc.record({
  weight: fc.constantFrom(0, 1, 1, 2),
  replicationGroup: fc.constantFrom('one', 'two'),
  backupGroup: fc.constantFrom(undefined, 'one', 'two', 'nobody'),
  location: fc.constantFrom('here', 'there', 'elsewhere'),
})

test('every partition has as many different holders as there can be, in whatever order the members came', async t => {
  await fc.assert(
    fc.property(
      fc.array(place, { maxLength: 8 }),
      fc.nat(3),
      fc.constantFrom('spread' as const, 'paired' as const),
      (places, backupCopies, backupChoice) => {
        const members = places.map((each, index) => ({ ...each, name: `n${index}` }))
        const options = { partitions: 16, backupCopies, backupChoice }
        const table = placement(members, options)
        const able = members.filter(({ weight }) => weight > 0).length
        t.is(table.length, 16)
        for (const names of table) t.is(new Set(names).size, Math.min(able, 1 + backupCopies))
        t.deepEqual(placement([...members].reverse(), options), table)
      },
    ),
  )
})

test('a member with twice the weight holds about twice as much', t => {
  const members = servers(5).map((member, index) => ({ ...member, weight: index === 0 ? 2 : 1 }))
  const counts = held(placement(members, { ...SPREAD, partitions: 1_024 }))
  const share = (counts.get('node0') ?? 0) / (counts.get('node1') ?? 1)
  t.true(share > 1.6 && share < 2.4, String(share))
})

// Members of different releases must agree on the holders. The hashes are those of the first release with partitions.
for (const [backupChoice, expected] of [
  ['spread', 'd1388778af6a5be5'],
  ['paired', '4389426c55d09d5e'],
] as const) {
  test(`${backupChoice}: the holders are the same as in earlier releases`, t => {
    const members = servers(9).map((server, index) => ({
      ...server,
      weight: index % 4,
      replicationGroup: `group${index % 2}`,
      location: `host${index % 3}`,
    }))
    const table = placement(members, { partitions: 128, backupCopies: 2, backupChoice })
    t.is(createHash('sha256').update(JSON.stringify(table)).digest('hex').slice(0, 16), expected)
  })
}
