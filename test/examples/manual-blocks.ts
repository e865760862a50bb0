import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { filesBelow } from '../helpers/files-below.js'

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
      return { name: `${basename(page)} ${language} ${counts[language]}`, language, code }
    },
  )
}

/** The paths of the manual's pages within `lib/docs`, without the generated ones. */
export function manualPages(root: string): string[] {
  const files = filesBelow(join(root, 'lib/docs'))
  return files.filter(file => file.endsWith('.md') && !file.startsWith('api/'))
}

/** The blocks of all pages of the manual. `root`: the folder of the package. */
export function manualBlocks(root: string): Block[] {
  return manualPages(root).flatMap(page => blocksOf(join(root, 'lib/docs'), page))
}

/** The guides whose blocks together are one program without a server, and its last line. */
export const SCRIPTS: Readonly<Record<string, string>> = {
  'caches.md': 'await cluster.leave()',
  'channel.md': 'await Promise.all([one.stop(), two.stop()])',
  'interceptors.md': '',
  'leaders.md': '',
  'merge-functions.md': '',
  'presence.md': 'await cluster.leave()',
  'pubsub.md': 'await cluster.leave()',
  'rate-limits.md': 'await cluster.leave()',
  'shared-state.md': '',
}

/** The server that shows how to use the types. */
export const TYPED_SERVER = 'typescript.md ts 1'

/** The program of a guide in {@link SCRIPTS}, as TypeScript. */
export function scriptOf(root: string, page: string): string {
  const blocks = blocksOf(join(root, 'lib/docs/guides'), page).filter(({ language }) => /^[jt]s$/.test(language))
  return blocks.map(({ code }) => code).join('') + SCRIPTS[page]
}
