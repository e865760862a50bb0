import type { LoadHook } from 'node:module'
import { SMALL_LIMITS, urlOf } from './limit-table.js'

/** What {@link withVariableLimits} adds to a module. `shrink` gets the name and the real value of each limit. */
export interface VariableLimits {
  setLimits(shrink: (name: string, real: number) => number): void
}

/** A hook of Node's module loader. It leaves the files in `dist` as they are. */
export const load: LoadHook = async (url, context, next) => {
  const loaded = await next(url, context)
  const file = Object.keys(SMALL_LIMITS).find(file => urlOf(file) === url)
  if (file === undefined) return loaded
  return { ...loaded, source: withVariableLimits(file, String(loaded.source), Object.keys(SMALL_LIMITS[file]!)) }
}

/** Turns these constants of a compiled module into variables. Throws if one is missing. */
export function withVariableLimits(file: string, source: string, names: readonly string[]): string {
  const constantOf = (name: string): string => name.split('.')[0]!
  const statements: string[] = []
  let changed = source
  for (const constant of new Set(names.map(constantOf))) {
    const declaration = new RegExp(`^((?:export )?)const ${constant} = (.*);$`, 'm')
    const expression = declaration.exec(changed)?.[2]
    if (expression === undefined) throw new Error(`lib/${file}.ts has no constant ${constant}. Update limit-table.ts`)
    changed = changed.replace(declaration, `$1let ${constant} = $2;`)
    statements.push(`${constant} = ${expression}`)
    for (const name of names) if (constantOf(name) === constant) statements.push(`${name} = shrink('${name}', ${name})`)
  }
  return `${changed}\nexport function setLimits(shrink) { ${statements.join('; ')} }`
}
