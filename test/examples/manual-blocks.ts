import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** A block of code in a page. */
export interface Block {
  /** The page, the language and the number among the page's blocks in that language: `redis.md js 2`. */
  readonly name: string
  readonly language: string
  readonly code: string
}

/** The blocks of a page, in their order. */
export function blocksOf(folder: string, page: string): Block[] {
  const counts: Record<string, number> = {}
  return [...readFileSync(join(folder, page), 'utf8').matchAll(/^```(\w*)\n(.*?)^```/gms)].map(
    ([, language = '', code = '']) => {
      counts[language] = (counts[language] ?? 0) + 1
      return { name: `${page} ${language} ${counts[language]}`, language, code }
    },
  )
}

/** The blocks of all pages of the manual. `root`: the folder of the package. */
export function manualBlocks(root: string): Block[] {
  const folder = join(root, 'lib/docs')
  return readdirSync(folder).flatMap(page => blocksOf(folder, page))
}
