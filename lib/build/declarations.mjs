import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { posix, sep } from 'node:path'

/** A relative module in `from '…'`, `import '…'` or `import('…')`. */
const IMPORT = /\b(?:from|import)\s*\(?['"](\.[^'"]+)\.js['"]/g

const NODE_TYPES = '/// <reference types="node" />\n'

/** TypeScript before 5.6 cannot parse this export. `require()` has declarations of its own. */
const QUOTED_EXPORT = /, \w+ as 'module\.exports'/

/** Removes that export from the entry points' declarations, and lets them load Node's types, because `tsc --init` writes `"types": []`. */
export function makePortable(files) {
  for (const file of files) {
    const code = readFileSync(file, 'utf8')
    const portable = NODE_TYPES + code.replace(NODE_TYPES, '').replace(QUOTED_EXPORT, '')
    if (portable !== code) writeFileSync(file, portable)
  }
}

/**
 * Keeps the declaration files in `folder` out of the package, unless one of the `entries` leads to them. They are not deleted, because
 * an incremental build would not write them again when they are needed.
 */
export function ignoreUnreachable(folder, entries) {
  const reached = new Set(entries.map(entry => posix.relative(folder, entry)))
  for (const file of reached) {
    const code = readFileSync(`${folder}/${file}`, 'utf8').replace(/\/\*.*?\*\//gs, '')
    for (const [, name] of code.matchAll(IMPORT)) reached.add(posix.join(posix.dirname(file), `${name}.d.ts`))
  }
  const files = readdirSync(folder, { recursive: true }).map(file => file.replaceAll(sep, '/'))
  const unreachable = files.filter(file => file.endsWith('.d.ts') && !reached.has(file))
  writeFileSync(`${folder}/.npmignore`, unreachable.map(file => `/${file}\n`).join(''))
}
