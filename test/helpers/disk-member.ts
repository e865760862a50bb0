/** A member with a disk in a process of its own. It changes sessions all the time, and tells what must be on the disks. */
import { setTimeout as delay } from 'node:timers/promises'
import { createCluster } from 'tribeline'
import { diskStorage } from 'tribeline/disk'
import { SimRandom } from '../../lib/testing/sim-random.js'
import { SEED } from './seed.js'

/** What a member tells. `n` counts the writes of a session. */
export type DiskNews =
  | { readonly kind: 'ready' }
  | { readonly kind: 'stored'; readonly id: string; readonly n: number }
  | { readonly kind: 'ending' | 'over'; readonly id: string }
  | { readonly kind: 'found'; readonly found: readonly (number | null)[] }

/** Look for these sessions, or change them from now on. */
export interface DiskOrder {
  readonly kind: 'find' | 'change'
  readonly ids: readonly string[]
}

/** Large enough that the database compacts its files again and again. */
const BYTES = 3_000
const LOGOUTS_OF_100 = 3
const NEW_OF_100 = 5

const [name = 'a', group = 'test', port, path = '', round = '1'] = process.argv.slice(2)
const random = new SimRandom(`${SEED} ${name} ${round}`)
const cluster = await createCluster({
  name,
  group,
  membership: { bind: '127.0.0.1', port: Number(port), frequency: 100 },
  receiver: { address: '127.0.0.1', port: 0 },
  sessions: { storage: diskStorage({ path, passivateAfterMs: 300 }) },
})
const { sessions } = cluster
const tell = (news: DiskNews): void => void process.send?.(news)

process.on('disconnect', () => process.exit())
process.on('message', ({ kind, ids }: DiskOrder) => {
  if (kind === 'change') void change([...ids])
  else {
    tell({ kind: 'found', found: ids.map(id => (sessions.find(id)?.get('n') as number | undefined) ?? null) })
  }
})
tell({ kind: 'ready' })

async function change(ids: string[]): Promise<void> {
  for (;;) {
    await delay(1)
    const id = ids[random.between(0, Math.max(0, ids.length - 1))]
    const isNew = id === undefined || random.chance(NEW_OF_100 / 100)
    const session = isNew ? sessions.create({ attributes: [['x', 'y'.repeat(BYTES)]] }) : sessions.find(id)
    if (session === undefined) continue
    if (!isNew && random.chance(LOGOUTS_OF_100 / 100)) {
      tell({ kind: 'ending', id })
      const receipt = await sessions.invalidate(session, { ack: 'stored' })
      if (receipt?.outcome === 'met') tell({ kind: 'over', id })
      continue
    }
    const n = ((session.get('n') as number | undefined) ?? 0) + 1
    const receipt = await sessions.commit(session.set('n', n), { ack: 'stored' })
    if (receipt?.outcome !== 'met') continue
    tell({ kind: 'stored', id: session.id, n })
    if (isNew) ids.push(session.id)
  }
}
