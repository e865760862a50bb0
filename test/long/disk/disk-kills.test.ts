import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import type { DiskNews, DiskOrder } from '../../helpers/disk-member.js'
import { SEED } from '../../helpers/seed.js'

const PROGRAM = fileURLToPath(new URL('../../helpers/disk-member.js', import.meta.url))
const NAMES = ['a', 'b', 'c']
/** `ROUNDS=200 npx ava dist/test/long/disk/disk-kills.test.js` takes a quarter of an hour. */
const ROUNDS = Number(process.env['ROUNDS'] ?? 4)

/** What must be on the disks. */
class Books {
  /** For each session, the number of its last stored write. */
  readonly stored = new Map<string, number>()
  readonly ending = new Set<string>()
  readonly over = new Set<string>()

  note(news: DiskNews): void {
    if (news.kind === 'stored') this.stored.set(news.id, Math.max(news.n, this.stored.get(news.id) ?? 0))
    if (news.kind === 'ending') this.ending.add(news.id)
    if (news.kind === 'over') this.over.add(news.id)
  }

  /** What is wrong with the sessions that a member has found. */
  faults(ids: readonly string[], found: readonly (number | null)[]): string[] {
    return ids.flatMap((id, index) => {
      const n = found[index] ?? null
      if (this.over.has(id)) return n === null ? [] : ['a session is back after its logout']
      if (this.ending.has(id) || (n !== null && n >= (this.stored.get(id) ?? 0))) return []
      return [`write ${this.stored.get(id)} is lost; the session has ${n}`]
    })
  }
}

async function look(member: ChildProcess, ids: readonly string[]): Promise<Extract<DiskNews, { kind: 'found' }>> {
  member.send({ kind: 'find', ids } satisfies DiskOrder)
  const [news] = (await once(member, 'message')) as [Extract<DiskNews, { kind: 'found' }>]
  return news
}

test(`all members are killed at the same moment, ${ROUNDS} times: no stored write is lost, no logout undone`, async t => {
  t.timeout(ROUNDS * 30_000)
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const books = new Books()
  const random = new SimRandom(SEED)
  const group = `test-${randomBytes(6).toString('hex')}`
  const port = String(randomInt(20_000, 30_000))
  let running: ChildProcess[] = []
  t.teardown(() => running.forEach(member => void member.kill('SIGKILL')))
  for (let round = 1; round <= ROUNDS; round++) {
    const order = random.shuffle(NAMES)
    running = order.map(name => fork(PROGRAM, [name, group, port, path.join(folder, name), String(round)]))
    for (const member of running) member.on('message', (news: DiskNews) => books.note(news))
    await Promise.all(running.map(member => once(member, 'message')))
    const ids = [...books.stored.keys()]
    for (const member of running) {
      const { found } = await look(member, ids)
      t.deepEqual(books.faults(ids, found), [], `round ${round}`)
    }
    for (const id of ids) if (books.ending.has(id)) books.stored.delete(id)
    // Only one member changes a session, because of two changes at the same time the later one counts.
    const own = (index: number): string[] => [...books.stored.keys()].filter((_, at) => at % NAMES.length === index)
    for (const [index, member] of running.entries())
      member.send({ kind: 'change', ids: own(index) } satisfies DiskOrder)
    await delay(random.between(200, 1_200))
    const ended = running.map(member => once(member, 'exit'))
    for (const member of running) member.kill('SIGKILL')
    await Promise.all(ended)
  }
  t.true(books.stored.size > 0)
})
