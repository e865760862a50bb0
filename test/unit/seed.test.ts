import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'ava'
import fc from 'fast-check'
import { SEED } from '../helpers/seed.js'

/** The seed of a property in a new process with this `TEST_SEED`. */
async function seedWith(value: string | undefined): Promise<number> {
  const script = `import fc from 'fast-check'
    import '${new URL('../helpers/seed-properties.js', import.meta.url)}'
    process.stdout.write(String(fc.check(fc.property(fc.nat(), () => true)).seed))`
  const env = { ...process.env, TEST_SEED: value }
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { env })
  return Number(stdout)
}

// This file does not import `seed-properties.js`, so the test fails if AVA no longer loads it.
test('properties and samples without a seed of their own use SEED', t => {
  t.is(fc.check(fc.property(fc.nat(), () => true)).seed, SEED)
  t.deepEqual(fc.sample(fc.nat(), 20), fc.sample(fc.nat(), { numRuns: 20, seed: SEED }))
})

test('the seed is 1 unless TEST_SEED chooses another', async t => {
  t.deepEqual(await Promise.all([undefined, '77'].map(seedWith)), [1, 77])
})

test('a bad TEST_SEED is an error', async t => {
  for (const value of ['', '1.5', '2147483648']) {
    await t.throwsAsync(seedWith(value), { message: /TEST_SEED must be a whole number from 0 to 2147483647; got/ })
  }
})
