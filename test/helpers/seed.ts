const SEED_MAX = 2 ** 31 - 1
const text = process.env['TEST_SEED'] ?? '1'

// fast-check cuts a seed to 32 bits, so a larger one would repeat the inputs of another.
if (!/^\d+$/.test(text) || Number(text) > SEED_MAX) {
  throw new Error(`TEST_SEED must be a whole number from 0 to ${SEED_MAX}; got "${text}"`)
}

/** The seed of generated test inputs. The variable `TEST_SEED` chooses another one. */
export const SEED: number = Number(text)

const depth = process.env['TEST_DEPTH'] ?? 'full'
if (depth !== 'full' && depth !== 'short') throw new Error(`TEST_DEPTH must be full or short; got "${depth}"`)

/** Whether the slow tests try only a sample of their seeds and set-ups, as they do in `.ci/run`. */
export const IS_SHORT: boolean = depth === 'short'
const SHORT_SHARE = 1 / 8

/** `count` seeds in a row from {@link SEED} on, and fewer in a short run. A seed that once found a bug is written out instead. */
export function seeds(count: number): number[] {
  return Array.from({ length: IS_SHORT ? Math.ceil(count * SHORT_SHARE) : count }, (_, at) => SEED + at)
}

/** Maps `count` seeds in a row to the numbers from 1 to `count`. A test varies a duration with it, because a seed can be large. */
export function variantOf(seed: number, count: number): number {
  return seed % count || count
}

/** All choices, and in a short run one of them. Calls with consecutive values of `turn` take the choices in turn. */
export function sampleOf<T>(choices: readonly T[], turn = 0): readonly T[] {
  return IS_SHORT ? choices.filter((_, at) => at === (SEED + turn) % choices.length) : choices
}
