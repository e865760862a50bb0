import { randomBytes, scrypt, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'

const ATTEMPTS_PER_MINUTE = 10
const COST = { N: 2 ** 17, maxmem: 2 ** 28 }

const keyOf = (password, salt) => promisify(scrypt)(password, salt, 32, COST)

/** Stands in for your database of users. At first, ann and bob have the password in the variable FIRST_PASSWORD. */
export async function openPasswords(cluster) {
  const stored = cluster.map('passwords')
  const attempts = cluster.counters('password-attempts')
  await Promise.all([stored.ready, attempts.ready])

  async function set(user, password) {
    const salt = randomBytes(16).toString('hex')
    await stored.setAcked(user, { salt, key: await keyOf(password, salt) }, { copies: 'all' })
  }

  async function check(user, password) {
    if (typeof user !== 'string' || user === '' || user.length > 64 || typeof password !== 'string') return false
    const { count } = await attempts.add(user, 1, { windowMs: 60_000, window: 'first-hit', exact: true })
    if (count > ATTEMPTS_PER_MINUTE) return false
    // An unknown name takes as long as a known one.
    const key = await keyOf(password, stored.get(user)?.salt ?? '')
    // The entry is read again, because the password may have changed meanwhile.
    return stored.has(user) && timingSafeEqual(key, stored.get(user).key)
  }

  if (!process.env.FIRST_PASSWORD) throw new Error('Set FIRST_PASSWORD to the first password of ann and bob')
  for (const user of ['ann', 'bob']) if (!stored.has(user)) await set(user, process.env.FIRST_PASSWORD)
  return { check, set }
}
