import workers from 'node:cluster'
import type { Supervisor } from './runtime.js'

const PM2_KILL_TIMEOUT_MS = 1_600

/** The settings that PM2 passes to its processes. Undefined without PM2. */
export function pm2Settings(): { isClusterMode: boolean; killTimeoutMs: number; signal: string } | undefined {
  const { pm_id, exec_mode, kill_timeout, PM2_KILL_TIMEOUT, PM2_KILL_SIGNAL } = process.env
  if (pm_id === undefined) return undefined
  return {
    isClusterMode: exec_mode === 'cluster_mode',
    killTimeoutMs: Number(kill_timeout) || Number(PM2_KILL_TIMEOUT) || PM2_KILL_TIMEOUT_MS,
    signal: PM2_KILL_SIGNAL || 'SIGINT',
  }
}

/** PM2 or the primary of `node:cluster`, if one of them runs this process. */
export function supervisorOfProcess(): Supervisor | undefined {
  return pm2Settings() ?? (workers.isWorker ? {} : undefined)
}
