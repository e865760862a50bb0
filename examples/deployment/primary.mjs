/**
 * Runs an application in several workers of node:cluster. The application must call drainOnSignal().
 *   node primary.mjs app.js 4
 * SIGHUP replaces the workers one by one. SIGTERM and SIGINT stop them.
 */
import cluster from 'node:cluster'
import { once } from 'node:events'

const [exec = 'app.js', count = '2'] = process.argv.slice(2)
cluster.setupPrimary({ exec, args: [] })

/** The workers that listen and have not been told to stop. */
const serving = new Set()
let isStopping = false

/** Resolves with false if the worker exits before it listens. */
function start() {
  if (isStopping) return false
  const worker = cluster.fork()
  return new Promise(resolve => {
    worker.once('listening', () => {
      serving.add(worker)
      resolve(true)
    })
    worker.once('exit', () => {
      resolve(false)
      if (serving.delete(worker)) start()
    })
  })
}

async function reload() {
  for (const old of [...serving]) {
    if (!(await start())) return console.error('A new worker did not start, so the old ones stay')
    if (!serving.delete(old)) continue
    // The workers share one port, so no load balancer needs the grace period of SIGTERM.
    old.process.kill('SIGINT')
    await once(old, 'exit')
  }
  console.log('reloaded')
}

let pending = Promise.all(Array.from({ length: Number(count) }, start))
process.on('SIGHUP', () => {
  pending = pending.then(reload)
})
// The primary must outlive its workers, because Node ends them at once when it exits.
for (const signal of ['SIGTERM', 'SIGINT']) {
  process.on(signal, () => {
    isStopping = true
    for (const worker of Object.values(cluster.workers)) worker.process.kill(signal)
  })
}
