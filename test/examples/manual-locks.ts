/** Runs the recipe for locks in two processes: at each isolation level, directly and behind PgBouncer with transaction pooling. */

import assert from 'node:assert/strict'
import type { PostgresProcess } from '../../bench/harness/postgres-process.js'
import { type RecipeProcess, RecipeProgram } from './manual-process.js'

/** The recipe's periodic cleanup runs when a trial calls it. */
const BEFORE = `let removeExpired
const setInterval = run => ({ unref: () => (removeExpired = run) })
`
/** `hold` is work that lasts until `finish` is called. */
const AFTER = `const times = (count, run) => Promise.all(Array.from({ length: count }, (_, at) => run(at)))
const valueOf = async (sql, values) => Object.values((await pool.query(sql, values)).rows[0])[0]
let holders = []
const hold = (_, signal) => new Promise(resolve => holders.push({ signal, resolve }))
const finish = () => holders.splice(0).forEach(({ resolve }) => resolve('finished'))
`
const LEVELS = ['read committed', 'repeatable read', 'serializable']
const LONG = 600_000
const WAIT = '{ waitMs: 60_000 }'

type Trial = (one: RecipeProcess, two: RecipeProcess) => Promise<void>

const TRIALS: Readonly<Record<string, Trial>> = {
  async 'processes that create the table at the same time get one winner'(...both) {
    for (let round = 0; round < 5; round++) {
      await both[0].run("pool.query('DROP TABLE IF EXISTS lock_leases').then(() => {})")
      const race = `times(10, at => acquireLock('first', process.pid + ':' + at, ${LONG}))`
      const results = await Promise.all(both.map(one => one.run<boolean[]>(race)))
      assert.equal(results.flat().filter(Boolean).length, 1)
    }
  },

  async 'an expired lock gets one new owner'(...both) {
    for (let round = 0; round < 5; round++) {
      await both[0].expect(`acquireLock('expired ${round}', 'ann', 1)`, true)
      await both[0].until(`valueOf("SELECT expires_at <= now() FROM lock_leases WHERE name = 'expired ${round}'")`)
      await both[0].expect(`renewLock('expired ${round}', 'ann', ${LONG})`, false)
      const race = `times(10, at => acquireLock('expired ${round}', process.pid + ':' + at, ${LONG}))`
      const results = await Promise.all(both.map(one => one.run<boolean[]>(race)))
      assert.equal(results.flat().filter(Boolean).length, 1)
    }
  },

  async 'only the owner renews and releases, from any process'(one, two) {
    const hoursLeft = `valueOf("SELECT round(extract(epoch FROM expires_at - now()) / 3600)::int FROM lock_leases WHERE name = 'seat'")`
    await one.expect("acquireLock('seat', 'ann', 3_600_000)", true)
    for (const owner of ['ann', 'bob']) await two.expect(`acquireLock('seat', '${owner}', ${LONG})`, false)
    await two.expect("renewLock('seat', 'bob', 7_200_000)", false)
    await two.expect("releaseLock('seat', 'bob')", false)
    await two.expect(hoursLeft, 1)
    await two.expect("renewLock('seat', 'ann', 30 * 86_400_000)", true)
    await two.expect(hoursLeft, 720)
    await two.expect("releaseLock('seat', 'ann')", true)
    await one.expect("releaseLock('seat', 'ann')", false)
    await one.expect(`acquireLock('seat', 'bob', ${LONG})`, true)
  },

  async 'the wrapper passes on the result or the error of the work, and releases the lock'(one, two) {
    const held = one.run("withLock('invoice', hold)")
    await one.until('holders.length === 1')
    for (const waitMs of [0, 200])
      await assert.rejects(two.run(`withLock('invoice', hold, { waitMs: ${waitMs} })`), { code: 'LOCK_TAKEN' })
    await one.run('finish()')
    assert.equal(await held, 'finished')
    await assert.rejects(two.run("withLock('invoice', db => db.query('SELECT 1 / 0'))"), { code: '22012' })
    await one.expect("withLock('invoice', () => false)", false)
  },

  async 'each holder sees the writes of the previous one'(...both) {
    await both[0].run("pool.query('CREATE TABLE sent (number int)').then(() => {})")
    const send = `async db => {
      const { rowCount } = await db.query('SELECT FROM sent')
      await db.query('INSERT INTO sent VALUES ($1)', [rowCount])
      return rowCount
    }`
    const numbers = await Promise.all(both.map(one => one.run(`times(8, () => withLock('number', ${send}, ${WAIT}))`)))
    assert.deepEqual(new Set(numbers.flat()), new Set(Array(16).keys()))
  },

  async 'more nested locks than connections leave the pool free for queries'(...both) {
    const transfer = "at => withLock(process.pid + ' from ' + at, () => withLock(process.pid + ' to ' + at, hold))"
    const transfers = Promise.all(both.map(one => one.run(`times(12, ${transfer})`)))
    for (const one of both) await one.until('holders.length === 12')
    for (const one of both) await one.expect("times(12, () => valueOf('SELECT 1'))", Array(12).fill(1))
    for (const one of both) await one.run('finish()')
    assert.deepEqual((await transfers).flat(), Array(24).fill('finished'))
  },

  async 'holders that hang lose their locks, and their process can lock again'(one) {
    await one.run("void times(12, at => withLock('hung ' + at, hold, { ttlMs: 300 }))")
    await one.until('holders.length === 12 && holders.every(({ signal }) => signal.aborted)')
    await one.expect(`times(12, at => withLock('hung ' + at, () => at, ${WAIT}))`, [...Array(12).keys()])
    await one.run('holders = []')
  },

  async "a holder that has stalled is told so, and leaves the next holder's lock alone"(one, two) {
    const stalled = assert.rejects(one.run("withLock('stall', hold, { ttlMs: 500 })"), { code: 'LOCK_EXPIRED' })
    await one.until('holders.length === 1')
    one.child.kill('SIGSTOP')
    const next = two.run(`withLock('stall', hold, ${WAIT})`)
    await two.until('holders.length === 1')
    one.child.kill('SIGCONT')
    await one.until('holders[0].signal.aborted')
    await one.run('finish()')
    await stalled
    await one.expect(`acquireLock('stall', 'ann', ${LONG})`, false)
    await two.run('finish()')
    assert.equal(await next, 'finished')
  },

  async 'the cleanup removes only expired leases'(...both) {
    const count = (condition: string): string => `valueOf("SELECT count(*)::int FROM lock_leases WHERE ${condition}")`
    const held = await both[0].run<number>(count('true'))
    await both[0].run("times(50, at => acquireLock('forgotten ' + at, 'ann', 1))")
    await both[0].until(`${count('expires_at <= now()')}.then(expired => expired === 50)`)
    await Promise.all(both.map(one => one.run('removeExpired()')))
    assert.ok(held > 0)
    await both[0].expect(count('true'), held)
  },

  async 'the lock of a killed holder is free when it has expired, and no earlier'(one, two) {
    await one.run("void withLock('kill', hold, { ttlMs: 1_000 })")
    await one.until('holders.length === 1')
    await one.kill()
    const expiry = await two.run(`valueOf("SELECT expires_at::text FROM lock_leases WHERE name = 'kill'")`)
    await two.expect(`withLock('kill', () => valueOf('SELECT now() >= $1', ['${expiry}']), ${WAIT})`, true)
  },
}

/** Work that finishes while the database is down keeps its result, and its lease survives the crash. */
async function tryCrash(one: RecipeProcess, postgres: PostgresProcess): Promise<void> {
  await one.run("void pool.removeAllListeners('error').on('error', (console.error = () => {}))")
  const held = one.run(`withLock('crash', hold, { ttlMs: ${LONG} })`)
  await one.until('holders.length === 1')
  await postgres.crash()
  await one.run('finish()')
  assert.equal(await held, 'finished')
  await assert.rejects(one.run("withLock('free', hold)"), { code: 'ECONNREFUSED' })
  await postgres.restart()
  await one.expect(`acquireLock('crash', 'ann', ${LONG})`, false)
}

export async function tryLocks(recipe: string, postgres: PostgresProcess): Promise<void> {
  await using program = new RecipeProgram('locks.mjs', BEFORE + recipe + AFTER)
  await tryCrash(await program.start(0), postgres)
  const ports = { directly: postgres.port, 'behind PgBouncer': await postgres.bouncer() }
  for (const [route, port] of Object.entries(ports)) {
    for (const [at, level] of LEVELS.entries()) {
      const database = `locks_${port}_${at}`
      await postgres.sql(`CREATE DATABASE ${database}`)
      await postgres.sql(`ALTER DATABASE ${database} SET default_transaction_isolation = '${level}'`)
      const env = { DATABASE_URL: `postgres://postgres@127.0.0.1:${port}/${database}` }
      const [one, two] = await Promise.all([program.start(0, env), program.start(1, env)])
      await one.expect("valueOf('SHOW transaction_isolation')", level)
      for (const [title, trial] of Object.entries(TRIALS))
        await trial(one, two).catch(cause => Promise.reject(new Error(`${route}, ${level}: ${title}`, { cause })))
      await two.kill()
      console.log(`PASS locks ${route}, with ${level}`)
    }
  }
}
