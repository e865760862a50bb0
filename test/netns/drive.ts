import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { Host, until } from './host.js'

const LINK_DOWN_MS = 8_000
const EQUAL_WITHIN_MS = 5_000

async function main(left: string, right: string, device: string): Promise<void> {
  const a = new Host(left, 'left', '10.99.0.1')
  const b = new Host(right, 'right', '10.99.0.2')
  await Promise.all([a.reply(), b.reply()])
  await until('both see each other', EQUAL_WITHIN_MS, async () => (await members(a)) + (await members(b)) === 2)

  for (const id of ['shared', 'doomed']) await a.ask({ op: 'create', id, values: { start: 'left' } })
  await until('the first sessions are on both', EQUAL_WITHIN_MS, () => equal(a, b, 2))

  execFileSync('ip', ['-n', left, 'link', 'set', device, 'down'])
  console.log('link down')
  const upAt = Date.now() + LINK_DOWN_MS
  await a.ask({ op: 'write', id: 'shared', values: { onlyLeft: '1', both: 'left' } })
  await b.ask({ op: 'write', id: 'shared', values: { onlyRight: '1', both: 'right' } })
  await a.ask({ op: 'create', id: 'fromLeft', values: { by: 'left' } })
  await b.ask({ op: 'create', id: 'fromRight', values: { by: 'right' } })
  await a.ask({ op: 'invalidate', id: 'doomed' })
  await b.ask({ op: 'write', id: 'doomed', values: { late: '1' } })
  await delay(upAt - Date.now())
  assert.equal((await members(a)) + (await members(b)), 0, 'each side noticed that it is alone')

  execFileSync('ip', ['-n', left, 'link', 'set', device, 'up'])
  console.log('link up')
  const tookMs = await until('the copies are equal', EQUAL_WITHIN_MS, () => equal(a, b, 3))
  console.log(`equal after ${tookMs} ms`)

  const { sessions = {} } = await b.ask({ op: 'dump' })
  assert.deepEqual(Object.keys(sessions), ['fromLeft', 'fromRight', 'shared'])
  const { both, ...rest } = sessions.shared ?? {}
  assert.deepEqual(rest, { onlyLeft: '1', onlyRight: '1', start: 'left' })
  assert(both === 'left' || both === 'right')
}

async function members(host: Host): Promise<number> {
  return (await host.ask({ op: 'dump' })).members.length
}

async function equal(a: Host, b: Host, count: number): Promise<boolean> {
  const [left, right] = await Promise.all([a.ask({ op: 'dump' }), b.ask({ op: 'dump' })])
  const [x, y] = [JSON.stringify(left.sessions), JSON.stringify(right.sessions)]
  return x === y && Object.keys(left.sessions ?? {}).length === count
}

const [left = '', right = '', device = ''] = process.argv.slice(2)
// If all members die, nothing is left to wait for. Only an `await` makes that a failure.
await main(left, right, device)
process.exit(0)
