import test from 'ava'
import * as fc from 'fast-check'
import { planMoves, type ServerLoad } from '../../../../lib/http/balance/plan.js'

/** Servers a, b, c … `loads`: the clients and the weight of each. */
function servers(...loads: readonly (readonly [clients: number, weight: number, isReached?: boolean])[]): ServerLoad[] {
  return loads.map(([clients, weight, isReached = true], at) => ({
    name: String.fromCharCode(97 + at),
    clients,
    weight,
    isReached,
  }))
}

function shown(loads: readonly ServerLoad[]): string {
  return planMoves(loads)
    .map(({ from, to, clients }) => `${from}>${to} ${clients}`)
    .join(', ')
}

const table: readonly [what: string, loads: readonly ServerLoad[], moves: string][] = [
  ['equal shares stay', servers([100, 1], [100, 1]), ''],
  [
    'a new server gets its share from all others',
    servers([100, 1], [100, 1], [100, 1], [0, 1]),
    'a>d 25, b>d 25, c>d 25',
  ],
  ['weights', servers([100, 1], [100, 1], [100, 2]), 'a>c 25, b>c 25'],
  ['a server with weight 0 gives all', servers([7, 0], [10, 1]), 'a>b 7'],
  ['no server may have clients', servers([7, 0], [10, 0]), ''],
  ['up to 5 % more or less', servers([105, 1], [95, 1]), ''],
  ['more than 5 %', servers([106, 1], [94, 1]), 'a>b 6'],
  ['one client more or less', servers([2, 1], [0, 1]), ''],
  ['two clients too many', servers([4, 1], [0, 1]), 'a>b 2'],
  ['a server that was not reached gets one client', servers([100, 1], [100, 1], [0, 1, false]), 'a>c 1'],
  ['nobody', servers([0, 1], [0, 1]), ''],
  ['no servers', [], ''],
]
for (const [what, loads, moves] of table) test(what, t => t.is(shown(loads), moves))

const anyServers = fc
  .array(fc.tuple(fc.nat(2_000), fc.nat(500)), { minLength: 1, maxLength: 12 })
  .map(loads => servers(...loads))

test('after the moves each server has its share, and no client has moved twice', async t => {
  await fc.assert(
    fc.property(anyServers, loads => {
      const moves = planMoves(loads)
      const after = new Map(loads.map(({ name, clients }) => [name, clients]))
      for (const { from, to, clients } of moves) {
        if (clients <= 0) throw new Error(`Moves ${clients} clients`)
        after.set(from, (after.get(from) ?? 0) - clients)
        after.set(to, (after.get(to) ?? 0) + clients)
      }
      const givers = new Set(moves.map(({ from }) => from))
      t.false(moves.some(({ to }) => givers.has(to)))
      const all = loads.reduce((sum, { clients }) => sum + clients, 0)
      const weights = loads.reduce((sum, { weight }) => sum + weight, 0)
      if (weights === 0) return t.deepEqual(moves, [])
      for (const { name, weight } of loads) {
        const share = (all * weight) / weights
        t.true(Math.abs((after.get(name) ?? 0) - share) <= Math.max(2, 0.05 * share + 1), `${name} of ${shown(loads)}`)
        t.true((after.get(name) ?? 0) >= 0)
      }
    }),
  )
})

test('the order of the servers does not matter', async t => {
  await fc.assert(
    fc.property(anyServers, loads => {
      t.deepEqual(planMoves(loads.toReversed()), planMoves(loads))
    }),
  )
})
