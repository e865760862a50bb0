import { resolve } from 'node:path'
import { isProduction } from '../base/runtime/node-development.js'
import { warn } from '../base/warnings.js'

/** A `~` that begins a name, or a variable. Windows has both characters at other places, as in `PROGRA~1` and `c$`. */
const UNEXPANDED = /(^|[\\/"'])~|\$[\w(]/

/** A mistake in the path would otherwise show only when the sessions are lost. */
export function warnOfFolder(path: string): void {
  if (!isProduction() || !UNEXPANDED.test(path)) return
  const effect = `so the sessions are in ${resolve(path)}, which a deployment may not keep`
  warn('TRIBELINE_DISK', `The option persist has a ~ or $ that no shell has expanded, ${effect}. Write the full path.`)
}
