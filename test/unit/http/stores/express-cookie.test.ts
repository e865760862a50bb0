import test from 'ava'
import { attributeText, Cookie } from '../../../../lib/http/stores/express-cookie.js'

const textOf = (attributes: object): string => attributeText(new Cookie({ wallMs: () => 0 }, attributes))

test('an expiry in any year can be sent, as with express-session', t => {
  t.regex(textOf({ maxAge: 1e15 }), /Expires=Fri, 31 Dec 9999 /)
  t.regex(textOf({ maxAge: -1e15 }), /Expires=Mon, 01 Jan 1601 /)
  for (const expires of ['2030-01-01', new Date(Number.NaN)])
    t.throws(() => textOf({ expires }), { message: /expires is invalid/ })
})
