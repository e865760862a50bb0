import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { filesBelow } from '../helpers/files-below.js'

/** A block of code in a page. */
export interface Block {
  /** The file name of its page. */
  readonly page: string
  /** The comment before it, as in `<!--redis-home-->`. A block that no test asks for needs none, and is called by its page and line. */
  readonly name: string
  readonly language: string
  readonly code: string
}

/** The blocks of a page, in their order. */
export function blocksOf(folder: string, path: string): Block[] {
  const text = readFileSync(join(folder, path), 'utf8')
  const page = basename(path)
  return [...text.matchAll(/^(?:<!--([\w-]+)-->\n)?```(\w*)\n(.*?)^```/gms)].map(
    ({ 1: name, 2: language = '', 3: code = '', index }) => ({
      page,
      name: name ?? `${page}:${text.slice(0, index).split('\n').length}`,
      language,
      code,
    }),
  )
}

/** The code of a named block in the README or the manual. `root`: the folder of the package. */
export function codeOf(name: string, root = '.'): string {
  const [block, ...others] = [...blocksOf(root, 'README.md'), ...manualBlocks(root)].filter(one => one.name === name)
  if (block === undefined || others.length > 0) throw new Error(`Exactly one block must have the name ${name}`)
  return block.code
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
  'presence.md': 'await cluster.leave()',
  'pubsub.md': 'await cluster.leave()',
  'rate-limits.md': 'await cluster.leave()',
  'shared-state.md': '',
}

/** The server that shows how to use the types. */
export const TYPED_SERVER = 'typescript-program'

/** The program of a guide in {@link SCRIPTS}, as TypeScript. */
export function scriptOf(root: string, page: string): string {
  // The feature flags are a server of their own.
  const isPart = ({ name, language }: Block): boolean => /^[jt]s$/.test(language) && name !== 'feature-flags'
  const blocks = blocksOf(join(root, 'lib/docs/guides'), page).filter(isPart)
  return blocks.map(({ code }) => code).join('') + SCRIPTS[page]
}
