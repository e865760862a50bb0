import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { testWith } from '../../helpers/platform.js'

const PRELUDE = `import { setTimeout as delay } from 'node:timers/promises'
import { createCluster, sharedCluster } from 'tribeline'
const options = { secret: crypto.randomUUID(), membership: { service: 'static', members: [] }, receiver: { address: '127.0.0.1', port: 0 } }
const drain = { graceMs: 0, cleanup: () => console.log('drained') }
const send = () => process.kill(1, 'SIGTERM')
setTimeout(() => process.exit(9), 30_000)
`
const OWN = "() => console.log('own')"
const HOOK = '(_, signal) => { if (signal) { console.log(signal); process.exit(0) } }'
const DURING = 'setTimeout(send, 50); const cluster = await createCluster(options);'

for (const [title, script, code, stdout] of [
  ['during the start ends the process', `${DURING} cluster.drainOnSignal(drain)`, 143, ''],
  ['beside signal-exit ends the process', `(await import('signal-exit')).onExit(() => {}); ${DURING}`, 143, ''],
  [
    'after the start runs the hooks of signal-exit',
    `await createCluster(options); (await import('signal-exit')).onExit(${HOOK}); await delay(200); send()`,
    0,
    'SIGTERM\n',
  ],
  ['after drainOnSignal drains', '(await createCluster(options)).drainOnSignal(drain); send()', 0, 'drained\n'],
  [
    'during the start of a shared cluster drains',
    'const shared = sharedCluster(options); shared(); await delay(10); shared.drainOnSignal(drain); send()',
    0,
    'drained\n',
  ],
  ['reaches an earlier listener once', `process.once('SIGTERM', ${OWN}); ${DURING} process.exit()`, 0, 'own\n'],
  [
    'reaches a later listener once',
    `setTimeout(() => process.on('SIGTERM', ${OWN})); ${DURING} process.exit()`,
    0,
    'own\n',
  ],
] as const) {
  testWith('PID namespaces')(`as process 1, SIGTERM ${title}`, async t => {
    const words = ['--pid', '--fork', process.execPath, '--input-type=module', '-e', `${PRELUDE};${script}`]
    const result = await promisify(execFile)('unshare', words).catch(error => error)
    t.like({ code: 0, ...result }, { code, stdout })
    t.notRegex(result.stderr, /TRIBELINE_SIGNALS/)
  })
}
