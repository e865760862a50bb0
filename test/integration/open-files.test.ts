import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { testWith } from '../helpers/platform.js'

/**
 * Makes two dials without a free file descriptor. Node's other threads open and close files at any time, so one can become free
 * after the program has used up all. A dial that connects therefore does not count.
 */
const PROGRAM = `
  import { openSync } from 'node:fs'
  import { createNodeRuntime } from '${new URL('../../lib/base/runtime/node-runtime.js', import.meta.url)}'
  const { network } = createNodeRuntime()
  const { endpoint, close } = await network.listen({ host: '127.0.0.1', port: 0 }, () => ({ data() {}, closed() {} }))
  process.on('warning', ({ code, message }) => console.log(code, message))
  console.log('start')
  for (let dials = 0, failed = 0; failed < 2 && dials < 100; dials++) {
    try {
      for (;;) openSync('/dev/null')
    } catch {}
    const end = await new Promise(closed => network.connect(endpoint, 1000, { opened: closed, data() {}, closed }))
    if (end === undefined) continue
    console.log(end)
    failed++
  }
  close()
`

testWith('ulimit')('a process that has too many open files says so once', async t => {
  const script = 'ulimit -n 256 && exec "$0" --no-warnings --input-type=module -e "$1"'
  const { stdout } = await promisify(execFile)('sh', ['-c', script, process.execPath, PROGRAM])
  const lines = stdout.trim().split('\n')
  t.regex(lines[1] ?? '', /^TRIBELINE_OPEN_FILES This process cannot connect to 127\.0\.0\.1:\d+, .*\(EMFILE\).*ulimit/)
  t.deepEqual(lines.slice(2), ['unreachable', 'unreachable'])
})
