import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'ava'

test('a wrong option that is found only after the start ends the process', async t => {
  const program = `
    import { EagerStart } from '${new URL('../../../lib/base/eager-start.js', import.meta.url)}'
    new EagerStart(Promise.resolve({}), () => { throw new Error('secret must be a string') })`
  const ended = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  await t.throwsAsync(ended, { code: 1, message: /Error: secret must be a string/ })
})
