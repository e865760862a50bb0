import test from 'ava'
import * as fc from 'fast-check'
import { LocalHealth } from '../../../../lib/channel/membership/local-health.js'
import type { Member } from '../../../../lib/channel/membership/member.js'
import { Ring } from '../../../../lib/channel/membership/ring.js'

const memberOf = (n: number): Member => ({ id: n.toString(16).padStart(32, '0'), name: `n${n}`, host: 'h', port: 1 })

function ringOf(local: Member, all: readonly Member[]): Ring {
  const ring = new Ring(local.id)
  for (const member of all) if (member !== local) ring.add(member)
  return ring
}

test('each member is watched by the three that get its heartbeats, and all others have their turn', async t => {
  await fc.assert(
    fc.property(fc.integer({ min: 17, max: 60 }), fc.nat(1_000), (size, first) => {
      const all = Array.from({ length: size }, (_, n) => memberOf(first + n))
      const rings = new Map(all.map(member => [member, ringOf(member, all)]))
      t.is([...rings.values()].filter(ring => ring.multicasts(0) && ring.multicasts(1)).length, 1)
      for (const [member, ring] of rings) {
        t.is(ring.successors.filter(next => rings.get(next)!.predecessors.includes(member)).length, 3)
        t.is(new Set([...ring.successors, ...all.slice(4).map((_, round) => ring.inTurn(round))]).size, size - 1)
      }
    }),
    { numRuns: 10 },
  )
})

test('the ring is on above 16 members', t => {
  const ring = ringOf(
    memberOf(99),
    Array.from({ length: 15 }, (_, n) => memberOf(n)),
  )
  const states = [() => {}, () => ring.add(memberOf(20)), () => ring.remove(memberOf(20).id)].map(change => {
    change()
    return ring.isOn
  })
  t.deepEqual(states, [false, true, false])
})

for (const [what, lateMs, slowdown] of [
  ['punctual ticks', [1, 5, 20], 1],
  ['one long pause', [0, 60_000, 0], 1],
  ['late ticks', [100, 130], 3],
  ['very late ticks', [9_000, 9_000], 6],
  ['four seconds of punctual ticks after late ones', [9_000, 9_000, ...new Array<number>(20).fill(0)], 4],
  ['twelve seconds of them', [9_000, 9_000, ...new Array<number>(60).fill(0)], 1],
] as const) {
  test(`after ${what}, connections may take ${slowdown} times as long`, t => {
    const health = new LocalHealth()
    for (const ms of lateMs) health.ticked(ms)
    t.is(health.slowdown, slowdown)
  })
}
