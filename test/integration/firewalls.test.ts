import test from 'ava'
import fc from 'fast-check'
import { escapeSql, unescapeSql } from '../../lib/base/firewall-patterns.js'
import { newMemberId } from '../../lib/channel/membership/member.js'
import { writeToken } from '../../lib/sessions/session/write-token.js'
import { SimRandom } from '../../lib/testing/sim-random.js'
import { SeenCookie } from '../../lib/web/http/cookies/seen-cookie.js'
import { Browser } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { cartAt, frontEnds } from '../conformance/front-ends.js'
import { EMBEDDED } from '../conformance/set-ups.js'
import { SEED } from '../helpers/seed.js'

const REFUSED = /--|0x[\da-f]{3}/i
/** What releases up to 0.7.0 read. */
const OLD_VALUE = /^(?:[\w-]{22}\.[0-9a-z]{1,11}~){1,4}[\w-]{22}$/
const OLD_DECISIVE_VALUE = /^[\w-]{22}\.[0-9a-z]{1,11}~[0-9a-z]{1,9}~[\w-]{22}$/
const NOW_MS = 1_800_000_000_000

test('new members and their writes give cookies that firewalls accept, and that earlier releases can read', t => {
  const random = new SimRandom(SEED)
  const cookie = new SeenCookie('seen', ['secret'], 'sid')
  let padded = 0
  for (let seq = 1; seq <= 3_000; seq++) {
    const token = writeToken({ origin: newMemberId(NOW_MS, random), seq })
    const [value, decisive] = [cookie.value([token]), cookie.decisiveValue(token, NOW_MS)]
    const isRight = !REFUSED.test(`${value} ${decisive}`) && OLD_VALUE.test(value) && OLD_DECISIVE_VALUE.test(decisive)
    if (!isRight || cookie.tokens(value)?.join() !== token || !cookie.isSigned(value)) t.fail(`${value} ${decisive}`)
    if (value.split('~').length > 2) padded++
  }
  t.true(padded > 0 && padded < 60, `${padded} values repeat their token`)
})

test('any text can be escaped for firewalls', t => {
  const text = fc.string({ unit: fc.constantFrom('-', '0', 'x', 'X', 'a', '1f3', '~') })
  fc.assert(fc.property(text, one => !REFUSED.test(escapeSql(one)) && unescapeSql(escapeSql(one)) === one))
  t.is(escapeSql('a---0x1f3'), 'a-!-!-0!x1f3')
})

// A store alone sets no helper cookies.
for (const frontEnd of frontEnds.slice(0, adapters.length + 1)) {
  test.serial(`${frontEnd.name}: a member whose start time gives two dashes escapes them, and waits`, async t => {
    const group = await EMBEDDED[0]!.start(t)
    const [, b, c] = group.web
    const spells = (ms: number): boolean =>
      Buffer.from(ms.toString(16).padStart(12, '0'), 'hex').toString('base64url').endsWith('--')
    const { wall } = group.clockOf(b)
    let waitMs = 0
    while (!spells(Math.floor(wall()) + waitMs)) waitMs++
    await group.elapse(waitMs)
    const member = await group.settled(group.join('d'))
    await group.elapse(3_000)
    const [here, there] = [await frontEnd.serve(t, member), await frontEnd.serve(t, c)]
    const browser = new Browser(here)
    await group.settled(cartAt(browser, here, '/?cart=tea'))
    group.delay(member, c, 100)
    await group.settled(cartAt(browser, here, '/?cart=milk'))
    const seen = [...browser.cookies].filter(([name]) => name.startsWith('tribeline_seen'))
    t.true(seen.length === 2 && seen.every(([, value]) => value.includes('-!-') && !REFUSED.test(value)))
    // A member of 0.7.0 would ignore the escaped cookies.
    const others = [...browser.cookies].filter(([name]) => !name.startsWith('tribeline_'))
    t.is(await group.settled(cartAt(new Browser(0, others), there)), 'milk')
    group.delay(member, c, 350)
    await group.settled(cartAt(browser, here, '/?cart=rum'))
    t.is(await group.settled(cartAt(browser, there)), 'rum')
  })
}
