import test from 'ava'
import type { Jar } from '../../simulation/http/memory-http.js'
import { Shops } from '../../simulation/http/shops.js'

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']

for (const [seed, thinkMs] of [
  [1, 100],
  [2, 1_500],
] as const) {
  test(`servers that pause for 0.3 to 3 s give no wrong response to browsers that think for ${thinkMs} ms`, async t => {
    const shops = new Shops(seed)
    const { group } = shops
    const random = group.sim.random.fork('pauses')
    const draw = (below: number): number => random.uint32() % below
    const later = (ms: number, run: () => void): void => void group.sim.schedule(ms, 'test', '', run)
    const wrong: string[] = []
    let responses = 0
    await group.started(...NAMES)
    await group.run(10_000)

    const visit = (user: string, jar: Jar, count: number): void => {
      const written = Math.floor(count / 4)
      const path = count === 0 ? `/login/${user}/regenerate?` : count % 4 === 0 ? `/write/i${written}/small?` : '/read?'
      shops.send(NAMES[draw(NAMES.length)]!, `${path}items=i${written}`, jar, shown => {
        responses++
        if (shown.user !== user || shown.items?.length !== Math.sign(written))
          wrong.push(`${path} ${shown.status} ${shown.body}`)
        later(1 + draw(2 * thinkMs), () => visit(user, shown.jar, count + 1))
      })
    }
    for (const user of ['ann', 'bob', 'cy']) visit(user, new Map(), 0)
    for (let pauseMs = 300; pauseMs <= 3_000; pauseMs += 300) {
      // Long enough for all members to fall asleep again.
      await group.run(6_000 + draw(1_000))
      const paused = NAMES.filter(() => draw(3) === 0)
      for (const name of paused) group.pause(name)
      await group.run(pauseMs)
      for (const name of paused) group.resume(name)
    }
    await group.run(3_000)
    t.deepEqual(wrong, [])
    t.true(responses > 100)
  })
}
