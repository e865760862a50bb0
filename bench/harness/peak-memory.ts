import { readFileSync, writeFileSync } from 'node:fs'

/** Resets the largest resident memory. Where the system cannot do so, it counts from the start of the process. */
export function resetPeak(): void {
  try {
    writeFileSync('/proc/self/clear_refs', '5')
  } catch {
    // Not Linux, or not allowed.
  }
}

/** The largest resident memory since `resetPeak`. On Linux, `maxRSS` would begin with the size of the parent process. */
export function peakMiB(pid: number | 'self' = 'self'): number {
  try {
    const line = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
    if (line) return Math.round(Number(line[1]) / 1_024)
  } catch {
    // Not Linux.
  }
  return pid === 'self' ? Math.round(process.resourceUsage().maxRSS / 1_024) : Number.NaN
}
