import { isMainThread } from 'node:worker_threads'
import { isNextBuild } from '../next-build.js'

/** Whether a build may have loaded the application. Any worker thread counts, because SvelteKit prerenders in one. */
export function isInBuild(): boolean {
  return isNextBuild() || !isMainThread || /^(build|generate)$/.test(process.argv[2] ?? '')
}

/** Whether a test runner has started this process. */
export function isUnderTestRunner(): boolean {
  const { JEST_WORKER_ID, VITEST, NODE_TEST_CONTEXT } = process.env
  if (JEST_WORKER_ID || VITEST || NODE_TEST_CONTEXT || process.execArgv.includes('--test')) return true
  return /node_modules[\\/](\.bin[\\/])?(ava|jasmine|_?mocha)([\\/]|$)/.test(process.argv[1] ?? '')
}

/** Whether this process is restarted when a file changes. Only `node --watch` says so; the others show in the command that ran. */
export function isInWatchMode(): boolean {
  const { WATCH_REPORT_DEPENDENCIES, npm_lifecycle_script: script, _: program, NODE_ENV } = process.env
  if (WATCH_REPORT_DEPENDENCIES !== undefined) return true
  // A start script can mention a watcher in a branch that production does not take.
  return NODE_ENV !== 'production' && /\bnodemon\b|\btsx watch\b/.test(`${script} ${program}`)
}

/** Whether `NODE_ENV` says that this process serves real users. */
export function isProduction(): boolean {
  return process.env['NODE_ENV'] === 'production'
}
