import test from 'ava'
import * as fc from 'fast-check'
import { type Due, TimerWheel } from '../../../../lib/base/collections/timer-wheel.js'

const SLOT_MS = 10

interface Filed extends Due {
  atMs: number
}

test('a wheel returns each row once, at the earliest time it was filed for', async t => {
  const step = fc.record({
    kind: fc.constantFrom('file', 'file', 'drop', 'forget', 'take'),
    key: fc.nat(9),
    ms: fc.nat(300),
  })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), fc.integer({ min: 1, max: 5 }), (steps, limit) => {
      const all = new Map<number, Filed>()
      const wheel = new TimerWheel(
        SLOT_MS,
        key => all.get(key),
        () => all.size,
      )
      let now = 0
      const due = (): number[] => (wheel.hasDue(now) ? wheel.take(now, limit) : [])
      const take = (): void => {
        for (let taken = due(); taken.length > 0; taken = due()) {
          if (taken.length > limit) throw new Error('More than asked for')
          for (const key of taken) {
            const filed = all.get(key)!
            if (filed.atMs > now) throw new Error(`${key} is too early`)
            filed.atMs = Number.POSITIVE_INFINITY
          }
        }
        for (const [key, { atMs }] of all) if (atMs <= now - SLOT_MS) throw new Error(`${key} is left`)
      }
      for (const { kind, key, ms } of steps) {
        if (kind === 'file') {
          const filed = all.get(key) ?? { dueSlot: 0, atMs: Number.POSITIVE_INFINITY }
          all.set(key, filed)
          wheel.file(key, filed, now + ms)
          filed.atMs = Math.min(filed.atMs, now + ms)
        } else if (kind === 'drop') all.delete(key)
        else if (kind === 'forget') {
          const filed = all.get(key)
          if (filed !== undefined) Object.assign(filed, { dueSlot: 0, atMs: Number.POSITIVE_INFINITY })
        } else {
          now += ms
          take()
        }
      }
      now += 1_000
      take()
      return wheel.entries === 0
    }),
  )
  t.pass()
})

test('the number of outdated entries is limited', t => {
  const wheel = new TimerWheel(
    SLOT_MS,
    () => undefined,
    () => 0,
  )
  for (let i = 0; i < 50_000; i++) wheel.file(i, { dueSlot: 0 }, 1_000 + i)
  t.true(wheel.entries < 5_000)
})
