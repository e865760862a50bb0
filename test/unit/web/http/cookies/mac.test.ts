import { createHmac } from 'node:crypto'
import test from 'ava'
import fc from 'fast-check'
import { Mac } from '../../../../../lib/web/http/cookies/mac.js'
import { anyText } from '../../../../helpers/any-text.js'

test('it gives the same as the HMAC of Node, for keys and texts of any length and in any order', t => {
  const text = anyText({ maxLength: 300 })
  fc.assert(
    fc.property(text, fc.array(text, { minLength: 1, maxLength: 5 }), (secret, texts) => {
      const mac = new Mac(secret)
      for (const one of texts) t.is(mac.of(one), createHmac('sha256', secret).update(one).digest('base64url'))
    }),
  )
})
