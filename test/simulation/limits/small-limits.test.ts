import test from 'ava'
import { runTasks } from '../campaign-pool.js'
import type { SeedResult } from '../run-seed.js'
import { withVariableLimits } from './limit-hook.js'
import { type LimitChoice, limitsArgument, parseLimits } from './small-limits.js'

async function resultsOf(seeds: readonly number[], limits?: LimitChoice): Promise<SeedResult[]> {
  const results: SeedResult[] = []
  const tasks = seeds.map(seed => ({ kind: 'seed', seed, stack: 'replica', rule: undefined, pace: undefined }) as const)
  await runTasks(tasks, 1, outcome => results.push(outcome as SeedResult), limits)
  return results
}

test('a member keeps the writes that it has confirmed during an image, although its seen-set has little room', async t => {
  // In 0.8.0, the messages that had waited in these seeds found no room.
  const results = await resultsOf([13, 128, 189], { 'replication/copy/local-copy#JOINING_RANGES_MAX': 6 })
  t.deepEqual(
    results.map(({ violation }) => violation),
    [undefined, undefined, undefined],
  )
})

test('small limits change a run, and its replay line repeats it', async t => {
  const [, listed] = /--limits '(.*)'/.exec(limitsArgument('small', 2))!
  // The first seed must leave no limit behind.
  const [[, drawn], [replayed], [real]] = [
    await resultsOf([1, 2], 'small'),
    await resultsOf([2], parseLimits(listed!)),
    await resultsOf([2]),
  ]
  t.is(replayed!.trace, drawn!.trace)
  t.not(real!.trace, drawn!.trace)
})

test('a derived limit follows the one that it is derived from', async t => {
  const source = 'export const ALL = 90;\nexport const PART = { items: ALL / 3, bytes: 500 };'
  const changed = withVariableLimits('file', source, ['ALL', 'PART.items', 'PART.bytes'])
  const loaded = await import(`data:text/javascript,${encodeURIComponent(changed)}`)
  loaded.setLimits((name: string, real: number) => (name === 'ALL' ? 6 : real))
  t.deepEqual([loaded.ALL, loaded.PART], [6, { items: 2, bytes: 500 }])
})

test('a renamed constant is an error', t => {
  t.throws(() => withVariableLimits('file', 'const NEW_MAX = 9;', ['OLD_MAX']), {
    message: 'lib/file.ts has no constant OLD_MAX. Update limit-table.ts',
  })
  t.throws(() => parseLimits('{"replication/outbox#OLD_MAX":1}'), { message: /OLD_MAX needs .* a row/ })
})
