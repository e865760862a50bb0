import test from 'ava'
import * as fc from 'fast-check'
import { encodeText } from '../../../../lib/channel/wire/text.js'
import { decodeLogin, hasLimit } from '../../../../lib/sessions/users/login-policy.js'

test('hasLimit agrees with the decoded note', async t => {
  const number = fc.constantFrom('', '0', '00', '01', '1', '10', '1700000000000', 'x')
  const property = fc.property(number, number, fc.constantFrom('refuse', 'endOldest', ''), (...words) => {
    const bytes = encodeText(words.join(' '))
    return hasLimit(bytes) === (decodeLogin(bytes)?.policy.maxSessions ?? 0) > 0
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 500 }))
})
