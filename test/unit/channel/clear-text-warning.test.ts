import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { warnOfClearText } from '../../../lib/channel/clear-text-warning.js'
import { memberId } from '../../../lib/channel/membership/member.js'

test('a member that other hosts reach without encryption is named in one warning', async t => {
  const warnings: string[] = []
  const listener = (warning: Error & { code?: string }): void => {
    if (warning.code === 'TRIBELINE_CLEAR_TEXT') warnings.push(warning.message)
  }
  process.on('warning', listener)
  t.teardown(() => process.off('warning', listener))
  const member = { id: memberId(1, new Uint8Array(16)), name: 'web-1', port: 4_000 }
  warnOfClearText({ ...member, host: '127.0.0.1' })
  await turn()
  t.deepEqual(warnings, [])
  warnOfClearText({ ...member, host: '10.0.0.1' })
  warnOfClearText({ ...member, host: '10.0.0.1' })
  await turn()
  t.is(warnings.length, 1)
  t.regex(warnings[0] ?? '', /web-1 listens on 10\.0\.0\.1:4000 without encryption.*`secret`/)
})
