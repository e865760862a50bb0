/** Runs the recipes that keep keys and counts in the members. Each runs on two members, which are then killed. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { ask } from '../deployments/visitors.js'
import { memberOf, RecipeProgram } from './manual-process.js'

const KEYS = 500

/** Sends `count` requests at the same time, to the given members in turn. Returns how many pass. The others must get a 429. */
export async function passing(count: number, members: readonly number[], path: string): Promise<number> {
  const replies = await Promise.all(
    Array.from({ length: count }, (_, at) => ask(`http://127.0.0.1:${8_080 + members[at % members.length]!}${path}`)),
  )
  for (const { status, text } of replies) assert.ok(status === 200 || status === 429, `${status} ${text}`)
  return replies.filter(({ status }) => status === 200).length
}

export async function tryLoginCodes(recipe: string): Promise<void> {
  await using program = new RecipeProgram('codes.mjs', `${memberOf('codes')}${recipe}await codes.ready`)
  let [one, two] = await program.startMembers()
  const [used, refused, kept, late] = await one.run<string[]>(
    "Promise.all(['ann', 'bob', 'eve', 'joe'].map(issueCode))",
  )
  await two.expect(`redeemCode('${used}')`, 'ann')
  await one.expect(`redeemCode('${used}')`, undefined)
  await one.kill()
  await two.expect(`redeemCode('${refused}')`, undefined)
  one = await program.start(0)
  await one.expect(`redeemCode('${kept}')`, 'eve')
  await Promise.all([one.kill(), two.kill()])
  ;[one, two] = await program.startMembers()
  for (const code of [used, kept]) await two.expect(`redeemCode('${code}')`, undefined)
  await one.expect(`redeemCode('${late}')`, 'joe')
  console.log('PASS login codes')
}

export async function tryClaims(recipe: string): Promise<void> {
  await using program = new RecipeProgram('claims.mjs', `${memberOf('claims')}${recipe}await claims.ready`)
  const [one, two] = await program.startMembers()
  const claimAll = (name: string): string =>
    `Promise.all(Array.from({ length: ${KEYS} }, (_, at) => claim('${name} ' + at, 600_000)))`
  const [first, second] = await Promise.all([one, two].map(member => member.run<boolean[]>(claimAll('contested'))))
  assert.deepEqual(
    first,
    second!.map(hasWon => !hasWon),
    'each key has one winner',
  )
  await one.expect("claim('short', 300)", true)
  // These calls must not extend the lifetime.
  await two.until("claim('short', 600_000)")

  await one.kill()
  await two.until('cluster.members.length === 0')
  await two.expect(claimAll('contested'), Array(KEYS).fill(false))
  await two.expect(claimAll('new'), Array(KEYS).fill(true))
  await (await program.start(0)).expect(claimAll('new'), Array(KEYS).fill(false))
  console.log('PASS claims')
}

export async function tryFastifyLimit(recipe: string): Promise<void> {
  const code = `${memberOf('fastify')}const app = (await import('fastify')).default()
${recipe}
app.get('/', async () => 'page')
app.get('/login', { config: { rateLimit: { max: 5, timeWindow: '1 hour' } } }, async () => 'form')
await hits.ready
await app.listen({ port: process.env.PORT, host: '127.0.0.1' })`
  await using program = new RecipeProgram('fastify.mjs', code)
  const [one] = await program.startMembers()
  assert.equal(await passing(20, [0, 1], '/login'), 5)
  assert.equal(await passing(120, [0, 1], '/'), 100)
  await one.kill()
  assert.equal(await passing(5, [1], '/login'), 0)
  await program.start(0)
  assert.equal(await passing(6, [0, 1], '/login'), 0)

  const old = code
    .replace("import('fastify')", "import('fastify4')")
    .replace('@fastify/rate-limit', 'fastify-rate-limit9')
  writeFileSync('fastify4.mjs', old)
  const options = { env: { ...process.env, PORT: '8082' }, encoding: 'utf8', timeout: 60_000 } as const
  const { status, stderr } = spawnSync(process.execPath, ['fastify4.mjs'], options)
  assert.match(stderr, /^Error: .* needs Fastify 5/m)
  assert.equal(status, 1)
  console.log('PASS @fastify/rate-limit')
}
