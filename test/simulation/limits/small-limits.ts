import { SimRandom } from '../../../lib/testing/sim-random.js'
import type { VariableLimits } from './limit-hook.js'
import { SMALL_LIMITS, urlOf } from './limit-table.js'

/** The limits that are small, such as `{ 'replication/outbox#BYTES_MAX': 100 }`. */
export type Limits = Readonly<Record<string, number>>

/** With `small`, each seed draws its own limits. */
export type LimitChoice = Limits | 'small'

const VALUES = new Map<string, readonly number[]>(
  Object.entries(SMALL_LIMITS).flatMap(([file, limits]) =>
    Object.entries(limits).map(([name, values]) => [`${file}#${name}`, values] as const),
  ),
)

/**
 * A seed shrinks 15 to 75 % of the limits, because one small limit can hide another. Each has a generator of its own, so a new
 * row in the table does not change what a seed draws for the others.
 */
export function limitsOf(choice: LimitChoice, seed: number): Limits {
  if (choice !== 'small') return choice
  const share = new SimRandom(`${seed}/limits`).between(15, 75) / 100
  const drawn = [...VALUES].flatMap(([name, values]) => {
    const random = new SimRandom(`${seed}/${name}`)
    return values.length > 0 && random.chance(share) ? [[name, random.pick(values)] as const] : []
  })
  return Object.fromEntries(drawn)
}

/** Reads the value of `--limits`. */
export function parseLimits(text: string): LimitChoice {
  if (text === 'small') return text
  if (!text.startsWith('{')) throw new RangeError('--limits is small, or a JSON object')
  const limits: Limits = JSON.parse(text)
  for (const [name, value] of Object.entries(limits)) {
    if (!VALUES.has(name) || typeof value !== 'number')
      throw new RangeError(`--limits: ${name} needs a number, and a row in limit-table.ts`)
  }
  return limits
}

/** The end of a command that repeats the limits of a seed. It lists them, so that you can bisect a failure by deleting some. */
export function limitsArgument(choice: LimitChoice | undefined, seed: number): string {
  return choice === undefined ? '' : ` --limits '${JSON.stringify(limitsOf(choice, seed))}'`
}

/** Sets these limits, and gives all others their real size. The library must have been loaded through `limit-hook.ts`. */
export async function setLimits(limits: Limits): Promise<void> {
  for (const file of Object.keys(SMALL_LIMITS)) {
    const loaded: VariableLimits = await import(urlOf(file))
    loaded.setLimits((name, real) => {
      if (typeof real !== 'number') throw new Error(`lib/${file}.ts has no number ${name}. Update limit-table.ts`)
      return Math.min(real, limits[`${file}#${name}`] ?? real)
    })
  }
}
