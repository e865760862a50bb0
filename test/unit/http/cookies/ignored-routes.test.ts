import test from 'ava'
import { IgnoredRoutes } from '../../../../lib/http/cookies/ignored-routes.js'

/** The member `a`. `pages` returns how many requests of each round keep their route; a page has six. */
function member() {
  const clock = { ms: 1e12, wallMs: () => clock.ms }
  const routes = new IgnoredRoutes({ name: 'a', members: [{ name: 'b' }], sessions: clock })
  const pages = (route: string, rounds: number, gapMs = 5_000, clients = 50): number[] =>
    Array.from({ length: rounds }, () => {
      clock.ms += gapMs
      return Array.from({ length: 6 * clients }).filter((_, n) => routes.keeps(`id${n % clients}`, route)).length
    })
  return pages
}

test('IgnoredRoutes: behind round robin, routes of running members stay for a minute', t => {
  const pages = member()
  t.deepEqual(pages('b', 4), [0, 0, 250, 300])
  t.deepEqual([...pages('gone', 1), ...pages('a', 1)], [0, 0])
  t.deepEqual(pages('b', 2, 46_000), [250, 300], 'the first requests after the minute test the balancer again')
  t.deepEqual(pages('b', 1, -3_600_000), [0], 'the clock was set back')
})

for (const [title, ...rounds] of [
  ['two failovers of many clients', 'b', 2, 5_000, 2_000],
  ['a deployment every ten minutes', 'b', 20, 600_000, 200],
  ['one client that ignores cookies', 'b', 500, 2_000, 1],
  ['the route of a member that is gone', 'gone', 10, 5_000, 200],
] as const) {
  test(`IgnoredRoutes: routes are rewritten despite ${title}`, t => {
    t.is(Math.max(...member()(...(rounds as [string, number, number, number]))), 0)
  })
}

for (const [title, others, routesOf, isIgnored] of [
  ['the failover of all other members', 2, n => [n % 2], false],
  ['short visits on 16 members', 15, n => [n % 5, 5 + (n % 5)], true],
  ['short visits beside a member that serves no HTTP', 3, () => [0, 1], true],
  ['the failover of the only other member', 1, () => [0, 0, 0], false],
  ['a rolling restart', 2, n => [Math.floor(n / 50)], false],
  ['a switch from two blue members to two green ones', 3, n => [n % 2, n % 2], false],
] satisfies [string, number, (client: number) => number[], boolean][]) {
  test(`IgnoredRoutes: ${title} ${isIgnored ? 'keep their routes' : 'gets new routes'}`, t => {
    const members = Array.from({ length: others }, (_, n) => ({ name: `web${n}` }))
    const routes = new IgnoredRoutes({ name: 'a', members, sessions: { wallMs: () => 1e12 } })
    for (let client = 0; client < 100; client++)
      for (const n of routesOf(client)) routes.keeps(`id${client}`, `web${n}`)
    t.is(routes.isIgnored('web0'), isIgnored)
  })
}
