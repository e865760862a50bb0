import { pm2Settings } from '../base/runtime/node-supervisor.js'

/** Below this, a handover of many sessions on a busy host may not finish. */
const KILL_TIMEOUT_MIN_MS = 5_000

/** Why `pm2 reload` is likely to lose sessions that are only in the memory of this host, each with its remedy. */
export function pm2Risks(): string[] {
  const settings = pm2Settings()
  if (settings === undefined) return []
  const { isClusterMode, killTimeoutMs, signal } = settings
  if (!isClusterMode)
    return ["In fork mode, PM2 stops the old process before it starts the new one: set exec_mode to 'cluster'"]
  const risks: string[] = []
  if (process.listenerCount(signal) === 0)
    risks.push(`Nothing handles ${signal}: call drainOnSignal(), or cluster.drain() in a handler of your own`)
  if (killTimeoutMs < KILL_TIMEOUT_MIN_MS)
    risks.push(`A kill_timeout of ${killTimeoutMs} ms is too short for many sessions or a busy host: set it to 30000`)
  return risks
}
