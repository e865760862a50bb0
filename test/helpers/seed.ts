const SEED_MAX = 2 ** 31 - 1
const text = process.env['TEST_SEED'] ?? '1'

// fast-check cuts a seed to 32 bits, so a larger one would repeat the inputs of another.
if (!/^\d+$/.test(text) || Number(text) > SEED_MAX) {
  throw new Error(`TEST_SEED must be a whole number from 0 to ${SEED_MAX}; got "${text}"`)
}

/** The seed of generated test inputs. The variable `TEST_SEED` chooses another one. */
export const SEED: number = Number(text)
