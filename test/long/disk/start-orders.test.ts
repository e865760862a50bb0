import test from 'ava'
import { SEED, sampleOf } from '../../helpers/seed.js'
import { OwnFolders } from '../../simulation/disk/own-folders.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'
import { drain, logIn, ordersOf, Visitors } from '../../simulation/disk/returning-hosts.js'

const KINDS = { persist: PersistHosts, diskStorage: OwnFolders }
const PACES = ['each when the one before is ready', '45 s apart'] as const

type End = 'drain' | 'kill'

/** All ways in which so many hosts can end. */
function endsOf(hosts: number): End[][] {
  if (hosts === 0) return [[]]
  return endsOf(hosts - 1).flatMap(rest => (['drain', 'kill'] as const).map(end => [...rest, end]))
}

/** Before each stop, one user logs in on that host. On a host that has stayed, another one logs out. */
async function stopInTurn(hosts: PersistHosts, names: readonly string[], ends: readonly End[]): Promise<Visitors> {
  await hosts.started(...names)
  const [live, ended]: [string[], string[]] = [[], []]
  for (const name of names) live.push(await logIn(hosts, name))
  for (const [at, name] of names.entries()) {
    if (at > 0) {
      ended.push(live.shift()!)
      await hosts.logOut(name, ended.at(-1)!)
    }
    live.push(await logIn(hosts, name))
    await hosts.sim.run(2_000)
    if (ends[at] === 'drain') await drain(hosts, name)
    else hosts.sim.crash(name)
    await hosts.sim.run(2_000)
  }
  return new Visitors(hosts, { live, ended })
}

// The hosts differ only in their names, so one order of the stops stands for all.
for (const [kind, Hosts] of Object.entries(KINDS)) {
  for (const names of [
    ['a1', 'b1'],
    ['a1', 'b1', 'c1'],
  ]) {
    const starts = [
      { pace: 'together', order: [names] },
      ...PACES.flatMap(pace => ordersOf(names).map(order => ({ pace, order: order.map(name => [name]) }))),
    ]
    for (const [turn, { pace, order }] of starts.entries()) {
      for (const ends of sampleOf(endsOf(names.length), turn)) {
        const stops = names.map((name, at) => `${ends[at]} ${name}`).join(', ')
        test(`${kind}: ${stops}, then start ${order} ${pace}: no login is lost, and no logout undone`, async t => {
          const hosts = new Hosts(SEED)
          const visitors = await stopInTurn(hosts, names, ends)
          const started: string[] = []
          for (const next of order) {
            started.push(...next)
            const seconds = await visitors.start(...next)
            t.true(seconds < 15, `${next} took ${seconds} s`)
            if (pace === '45 s apart' && started.length < names.length) await visitors.browse(45_000 - seconds * 1_000)
          }
          await visitors.browse(5_000)
          const early = order
            .slice(
              0,
              order.findIndex(next => next.includes(names.at(-1)!)),
            )
            .flat()
          // Only a host that left before two others waits for more than a minute.
          const isLate = pace === '45 s apart' && early.length === 2 && (early[0] !== 'a1' || ends[0] === 'kill')
          t.true(visitors.lostAfterMs >= (isLate ? 60_000 : Infinity), `lost after ${visitors.lostAfterMs} ms`)
          // A killed host cannot know that others have run on. Its old sessions show until the last host is back.
          if (early.every(name => ends[names.indexOf(name)] === 'drain')) t.deepEqual([...visitors.undoneAt], [])
          for (const name of names) t.is(visitors.statesAt(name), visitors.rightStates, name)
        })
      }
    }
  }
}
