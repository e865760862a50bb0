import { hash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { Cluster } from '../../lib/index.js'

/** The sections of the page about replacing Redis. Each begins with its title. */
export const RECIPES: readonly string[] = readFileSync('lib/docs/guides/replacing-redis.md', 'utf8')
  .split(/^## /m)
  .slice(1)

/** Runs the first `mjs` block of a section, without its imports and its application. Returns the value of the expression `result`. */
export function runRecipe<T>(title: string, cluster: Cluster, result: string): T {
  const [, code = ''] = /```mjs\n(.*?)```/s.exec(RECIPES.find(text => text.startsWith(title))!)!
  const body = `${code.replace(/^import .*|^(await|if) .*\bapp\..*/gm, '')}\nreturn ${result}`
  return new Function('cluster', 'hash', 'randomBytes', body)(cluster, hash, randomBytes)
}
