import { resolve } from 'node:path'
import { isProduction } from '../base/runtime/node-development.js'
import { warn } from '../base/warnings.js'
import type { ResolvedClusterOptions } from './cluster-options.js'

/** A `~` that begins a name, or a variable. Windows has both characters at other places, as in `PROGRA~1` and `c$`. */
const UNEXPANDED = /(^|[\\/"'])~|\$[\w{(]/

/** Call it if the options contain `persist`. A mistake in its variable would otherwise show only when the sessions are lost. */
export function warnOfFolder({ persist, mode, home, storage, placement }: ResolvedClusterOptions): void {
  if (!isProduction() || mode === 'client') return
  if (persist !== undefined) {
    if (!UNEXPANDED.test(persist)) return
    const effect = `so the sessions are in ${resolve(persist)}, which a deployment may not keep`
    warn(
      'TRIBELINE_DISK',
      `The option persist has a ~ or $ that no shell has expanded, ${effect}. Write the full path.`,
    )
  } else if (home === undefined && storage === undefined && placement.place.weight > 0) {
    const risk = 'The option persist is empty or undefined, so a crash or restart of all members logs everybody out'
    const remedy = placement.options === undefined ? 'Check the variable that it reads' : 'Use sessions.storage instead'
    warn('TRIBELINE_DISK', `${risk}. ${remedy}, or remove the option if sessions in memory are enough.`)
  }
}
