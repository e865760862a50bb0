import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { testWith } from '../../helpers/platform.js'

/** Starts the demo in a process group of its own. `passes` waits for its end, and returns its output. */
function start(args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const command = ['dist/examples/demo/main.js', '--exit', '--json', ...args]
  const child = spawn(process.execPath, command, { detached: true, env: { ...process.env, ...env } })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', text => (output += text))
  const closed = once(child, 'close')
  async function passes(t: ExecutionContext): Promise<string> {
    t.deepEqual(await closed, [0, null], output)
    t.like(
      JSON.parse(/^\{.*\}$/m.exec(output)?.[0] ?? '{}'),
      { clientErrors: 0, lostSessions: 0, lostWrites: 0 },
      output,
    )
    return output
  }
  return { child, passes }
}

test('without multicast, the demo says so and lists its members', async t => {
  const NODE_OPTIONS = `--import ${new URL('../../helpers/refuse-multicast.js', import.meta.url)}`
  const output = await start(['--sessions', '20'], { NODE_OPTIONS }).passes(t)
  t.regex(output, /^Multicast does not work here \(EHOSTUNREACH\).*(127\.0\.0\.1:\d+.*){3}/)
  t.regex(output, /node1 is back with 20 sessions/)
})

testWith('SIGSTOP')('no request of the demo fails if its processes run only a tenth of the time for 14 s', async t => {
  const { child, passes } = start([])
  await once(child.stdout, 'data')
  for (let pauses = 0; pauses < 70 && child.exitCode === null; pauses++) {
    process.kill(-child.pid!, 'SIGSTOP')
    await delay(180)
    process.kill(-child.pid!, 'SIGCONT')
    await delay(20)
  }
  await passes(t)
})
