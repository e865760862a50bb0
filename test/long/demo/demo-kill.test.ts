import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { until } from '../../helpers/loopback-cluster.js'

test('whoever types the name of a server kills it in the demo, and then starts it again', async t => {
  const program = fileURLToPath(new URL('../../../examples/demo/main.js', import.meta.url))
  const child = spawn(process.execPath, [program, '--sessions', '10'], { stdio: ['pipe', 'pipe', 'inherit'] })
  t.teardown(() => child.kill('SIGINT'))
  let output = ''
  child.stdout.on('data', (text: Buffer) => {
    output += text.toString('utf8')
  })
  const said = (text: string): Promise<void> => until(() => output.includes(text), 120_000)
  await said('Type node1 or node2 or node3')
  child.stdin.write('node2\n')
  await said('node2 is killed')
  child.stdin.write('node2\n')
  await said('node2 is back with 10 sessions')
  await said(' 0 errors, 0 lost sessions, 0 lost writes')
  child.kill('SIGINT')
  t.deepEqual(await once(child, 'exit'), [130, null])
})
