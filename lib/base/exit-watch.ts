import { processWide } from './library-copies.js'
import { warnAtExit } from './warnings.js'

/** Returns what would be lost if the process exited now, as the end of a sentence that begins with "This process exits". */
export type ExitCheck = () => string | undefined

const REMEDY = 'Before process.exit(), await cluster.leave(), or cluster.drain() in a server, or stop() of a channel'

/** All copies of the library share one listener, because Node warns of more than ten. */
const watch = processWide('exit-watch', () => {
  const checks = new Set<ExitCheck>()
  const listener = (): void => {
    const loss = [...checks].map(check => check()).find(Boolean)
    if (loss !== undefined) warnAtExit('TRIBELINE_EXIT', `This process exits ${loss}. ${REMEDY}`)
  }
  return { checks, listener }
})

/** Runs the check when the process exits, unless the returned function was called. */
export function watchExit(check: ExitCheck): () => void {
  const { checks, listener } = watch
  if (checks.size === 0) process.on('exit', listener)
  checks.add(check)
  return () => {
    if (checks.delete(check) && checks.size === 0) process.off('exit', listener)
  }
}
