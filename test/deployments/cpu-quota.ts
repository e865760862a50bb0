import { readFileSync } from 'node:fs'

const PERIOD_MS = 100
const CHECK_MS = 5
/** The unit of the times in /proc. */
const TICK_MS = 10

/** Holds a process to a share of one core with SIGSTOP and SIGCONT, until it ends or the result is called. Linux only. */
export function limitCpu(pid: number, share: number): () => void {
  const usedMs = (): number => {
    const [user, system] = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1]!.split(' ').slice(11, 13)
    return (Number(user) + Number(system)) * TICK_MS
  }
  let [allowedMs, checkedAtMs, isStopped, isOver] = [usedMs(), performance.now(), false, false]
  const timer = setInterval(() => {
    try {
      const [used, nowMs] = [usedMs(), performance.now()]
      // As with a quota, unused time is not saved for later periods.
      allowedMs = Math.min(allowedMs + (nowMs - checkedAtMs) * share, used + PERIOD_MS * share)
      checkedAtMs = nowMs
      const mustStop = used > allowedMs && !isOver
      if (mustStop !== isStopped) process.kill(pid, mustStop ? 'SIGSTOP' : 'SIGCONT')
      isStopped = mustStop
    } catch {
      // The process has ended.
      isOver = true
    }
    if (isOver) clearInterval(timer)
  }, CHECK_MS)
  return () => void (isOver = true)
}
