import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { basename, dirname, resolve, sep } from 'node:path'
import { multicastProblem } from './dist/examples/demo/multicast.js'

/** From the sources, because `dist` keeps the files of tests that have moved. */
const FILES = readdirSync('test', { recursive: true })
  .filter(file => file.endsWith('.test.ts'))
  .map(file => file.replaceAll(sep, '/').replace(/ts$/, 'js'))
  .sort()

/**
 * The suites, and which test files share a worker. The variable `SUITE` chooses one.
 *
 * Each worker loads and compiles the library anew, and that takes longer than most files test. So AVA gets one entry file for
 * each worker, which imports its test files.
 *
 * A worker is `[atOnce, ...paths]`. A file belongs to the longest path that it begins with. `atOnce` tests run at a time:
 * one if they only compute, more if they wait for sockets. The slowest workers come first.
 * Files of a worker share their globals and hooks, and must not have a top-level `await`. A test that changes or listens to a
 * global is `test.serial`.
 */
const SUITES = {
  quick: {
    concurrency: 4,
    workers: {
      simulation: [1, 'simulation/'],
      members: [6, 'integration/'],
      replication: [1, 'unit/replication/', 'unit/sessions/', 'unit/state/', 'unit/storage/'],
      adapters: [4, 'conformance/'],
      encryption: [8, 'integration/encryption', 'integration/finding', 'integration/false-member', 'integration/stall'],
      stores: [
        4,
        'conformance/adapter-store',
        'conformance/store-',
        'conformance/moved-',
        'conformance/passport',
        'unit/http/',
        'unit/integrations/ajp/',
      ],
      unit: [1, 'unit/', 'unit/base/runtime/', 'unit/channel/wire/', 'tidy', 'integration/cost'],
      placed: [
        1,
        'integration/placed-',
        'integration/lost-from-cache',
        'integration/http-hooks',
        'integration/shared-',
      ],
      upstream: [1, 'upstream/'],
      memory: [1, 'integration/frozen-member', 'integration/frame-memory'],
    },
  },
  // The slow tests whose results do not depend on real time. CI runs them whenever a core is idle.
  simulated: {
    concurrency: 2,
    workers: {
      members: [1, 'long/'],
      'set-ups': [
        1,
        'long/set-ups/',
        'long/tomcat/tomcat-routing',
        'long/tomcat/tomcat-operations',
        'long/requests/http-simulation',
        'long/requests/drop-in',
      ],
      'session-ids': [1, 'long/logins/id-rules', 'long/logins/combinations'],
      'large-groups': [1, 'long/channel/large-groups'],
      // A logger takes the warnings of its process, so these have their own.
      deployments: [1, 'long/deployments/'],
      // It counts warnings that come once in a process.
      'login-rules': [1, 'long/logins/login-rules'],
      package: [1, 'long/package/'],
      'large-values': [1, 'long/sessions/large-values'],
    },
  },
  // The slow tests with real time limits.
  real: {
    concurrency: 2,
    workers: {
      commands: [1, 'long/cli/'],
      // It has a logger, which takes the warnings of its process.
      mistakes: [1, 'long/cli/mistakes'],
      demo: [1, 'long/demo/'],
      processes: [
        4,
        'long/state/deploy',
        'long/state/shared-processes',
        'long/state/state-stores',
        'long/requests/round-robin',
        'long/package/package-start',
        'long/lifecycle/mode-processes',
        'long/processes/',
      ],
      logins: [
        4,
        'long/requests/parallel-requests',
        'long/logins/sign-on',
        'long/requests/unavailable-sessions',
        'long/admin/unavailable-sessions',
        'long/requests/careless-handlers',
        'long/requests/value-sizes',
      ],
      disks: [4, 'long/disk/disk-', 'long/sessions/memory-cap', 'long/migrate/file-store'],
      adapters: [2, 'long/set-ups/adapters'],
      'admin-page': [1, 'long/admin/admin-page'],
    },
  },
  // These files start servers for all their tests, so each has its own worker.
  redis: { concurrency: 1, workers: eachAlone('redis/') },
  postgres: { concurrency: 2, workers: eachAlone('postgres/') },
  peak: { concurrency: 1, workers: eachAlone('peak/') },
  tomcat: { concurrency: 3, workers: eachAlone('tomcat/') },
}

function eachAlone(folder) {
  const files = FILES.filter(file => file.startsWith(folder))
  return Object.fromEntries(files.map(file => [basename(file, '.test.js'), [Infinity, file]]))
}

const PATHS = Object.values(SUITES).flatMap(({ workers }) => Object.values(workers).flatMap(([, ...paths]) => paths))

function pathOf(file) {
  const [longest] = PATHS.filter(path => file.startsWith(path)).sort((a, b) => b.length - a.length)
  if (longest === undefined) throw new Error(`No suite in ava.config.js has test/${file}`)
  return longest
}

function writeEntry(suite, [name, [atOnce, ...paths]]) {
  const entry = resolve(`dist/suites/${suite}/${name}.js`)
  const lines = [
    ...FILES.filter(file => paths.includes(pathOf(file))).map(file => `import '../../test/${file}'`),
    `import { takeTurns } from '../../test/helpers/take-turns.js'`,
    `takeTurns(${atOnce})`,
  ]
  mkdirSync(dirname(entry), { recursive: true })
  // Another run may be reading it.
  writeFileSync(`${entry}.${process.pid}`, lines.join('\n'))
  renameSync(`${entry}.${process.pid}`, entry)
  return entry
}

function configOf(suite) {
  if (!Object.hasOwn(SUITES, suite)) throw new Error(`SUITE is one of ${Object.keys(SUITES).join(', ')}; got ${suite}`)
  const { concurrency, workers } = SUITES[suite]
  // AVA runs a file from the command line only if `files` has it.
  if (process.argv.some(word => /dist[\\/]test/.test(word))) return { concurrency, files: ['dist/test/**/*.test.js'] }
  const entries = Object.entries(workers).map(worker => writeEntry(suite, worker))
  return {
    concurrency,
    files: Object.keys(workers).map(name => `dist/suites/${suite}/${name}.js`),
    sortTestFiles: (a, b) => entries.indexOf(a) - entries.indexOf(b),
  }
}

export default {
  ...configOf(process.env.SUITE ?? 'quick'),
  environmentVariables: { TRIBELINE_MODE: 'member', TEST_MULTICAST_PROBLEM: (await multicastProblem()) ?? '' },
  require: ['./dist/test/helpers/seed-properties.js'],
  timeout: '4m',
}
