import test from 'ava'
import { RollingUpdate } from '../../helpers/rolling-update.js'
import { sampleOf, seeds } from '../../helpers/seed.js'
import { named, SmallContainers } from '../../simulation/small-containers.js'

type Deployment = (group: SmallContainers, old: string[]) => Promise<unknown>

/** `undoAt`: when to roll back, as the number of pods that have been stopped, and the time since then. */
function kubernetes(undoAt?: readonly [stops: number, afterMs: number]): Deployment {
  return async (group, old) => {
    const { sim } = group
    const update = new RollingUpdate(
      { start: name => sim.start(name), isReady: name => group.ready.includes(name), stop: name => group.stop(name) },
      old,
    )
    if (undoAt !== undefined) {
      await group.until(() => update.step() || update.stops.length >= undoAt[0])
      const atMs = sim.sim.now + undoAt[1]
      await group.until(() => update.step() || sim.sim.now >= atMs)
      update.undo()
    }
    await group.until(() => update.step())
    await group.done(Promise.all(update.stops))
  }
}

const DEPLOYMENTS: [title: string, members: number, run: Deployment][] = [
  [
    'one at a time',
    3,
    async (group, old) => {
      for (const name of old) await group.add(`after-${name}`).then(() => group.stopAll([name]))
    },
  ],
  ["Kubernetes' default rollout", 8, kubernetes()],
  ['blue-green', 3, (group, old) => group.add(...named('new', 3)).then(() => group.stopAll(old))],
  ['six to two', 6, (group, old) => group.stopAll(old.slice(2))],
  [
    'a supervisor that ignores /ready',
    2,
    async (group, old) => {
      for (const name of old) {
        group.sim.start(`after-${name}`)
        await group.stopAll([name], { graceMs: 1_000 })
      }
    },
  ],
]

const HOLDERS = ['delta', 'backup', 'map'] as const
const ROLLBACKS = [2, 4, 6, 8].flatMap(stops => [1_000, 6_000, 12_000].map(afterMs => [stops, afterMs] as const))

for (const [at, holder] of HOLDERS.entries()) {
  const rollbacks = sampleOf(ROLLBACKS, at).map((undoAt): (typeof DEPLOYMENTS)[number] => [
    `a rollback ${undoAt[1]} ms after ${undoAt[0]} pods were stopped`,
    8,
    kubernetes(undoAt),
  ])
  // A short run has each kind of deployment for one of the holders.
  const sampled = [...DEPLOYMENTS.map(one => [one]), rollbacks].filter((_, turn) =>
    sampleOf(HOLDERS, turn).includes(holder),
  )
  for (const [title, members, run] of sampled.flat()) {
    test(`${holder} in small containers: ${title} loses nothing`, async t => {
      for (const seed of seeds(1)) {
        const group = await new SmallContainers(holder, seed).begin(named('old', members))
        await run(group, named('old', members))
        t.is(await group.lost(), 0, `seed ${seed}`)
        t.deepEqual(
          group.warnings.filter(line => /(DATA|MAP)_LOST|lost old.*without a graceful/.test(line)),
          [],
        )
      }
    })
  }
}
