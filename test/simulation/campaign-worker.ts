import { register } from 'node:module'
import { parentPort, workerData } from 'node:worker_threads'
import type { Task } from './campaign-pool.js'
import type { LimitChoice } from './limits/small-limits.js'

const limits: LimitChoice | undefined = workerData
// The hook must be in place before the library is loaded.
if (limits !== undefined) register('./limits/limit-hook.js', import.meta.url)
const { runTask } = await import('./campaign-pool.js')
const { limitsOf, setLimits } = await import('./limits/small-limits.js')

parentPort?.on('message', async (task: Task) => {
  if (limits !== undefined && 'seed' in task) await setLimits(limitsOf(limits, task.seed))
  parentPort?.postMessage(await runTask(task))
})
