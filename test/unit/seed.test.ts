import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'ava'
import * as fc from 'fast-check'
import { SEED } from '../helpers/seed.js'

/** The seed of a property in a new process with this `TEST_SEED`. */
async function seedWith(value: string | undefined): Promise<number> {
  const script = `import * as fc from 'fast-check'
    import '${new URL('../helpers/seed-properties.js', import.meta.url)}'
    process.stdout.write(await fc.assert(fc.property(fc.nat(), () => false)).catch(error => error.message))`
  const env = { ...process.env, TEST_SEED: value }
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { env })
  return Number(/seed: (\d+)/.exec(stdout)?.[1])
}

// This file does not import `seed-properties.js`, so the test fails if AVA no longer loads it.
test('properties and samples without a seed of their own use SEED', async t => {
  await t.throwsAsync(fc.assert(fc.property(fc.nat(), () => false)), { message: new RegExp(`seed: ${SEED},`) })
  t.deepEqual(await fc.sample(fc.nat(), { numRuns: 20 }), await fc.sample(fc.nat(), { numRuns: 20, seed: SEED }))
})

test('the seed is 1 unless TEST_SEED chooses another', async t => {
  t.deepEqual(await Promise.all([undefined, '77'].map(seedWith)), [1, 77])
})

test('a bad TEST_SEED is an error', async t => {
  for (const value of ['', '1.5', '2147483648']) {
    await t.throwsAsync(seedWith(value), { message: /TEST_SEED must be a whole number from 0 to 2147483647; got/ })
  }
})

test('TEST_SEED and TEST_DEPTH choose the seeds and the samples', async t => {
  const script = `import { sampleOf, seeds } from '${new URL('../helpers/seed.js', import.meta.url)}'
    process.stdout.write([seeds(9), sampleOf(['a', 'b', 'c'], 1)].join(' '))`
  const chosen = async (TEST_DEPTH: string | undefined): Promise<string> => {
    const env = { ...process.env, TEST_SEED: '31', TEST_DEPTH }
    return (await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { env })).stdout
  }
  t.deepEqual(await Promise.all([undefined, 'short'].map(chosen)), ['31,32,33,34,35,36,37,38,39 a,b,c', '31,32 c'])
  await t.throwsAsync(chosen('deep'), { message: /TEST_DEPTH must be full or short/ })
})
