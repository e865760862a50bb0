import test from 'ava'
import * as fc from 'fast-check'
import { escapeSql, unescapeSql } from '../../lib/base/firewall-patterns.js'
import { MEMBER_ID_RANDOM_BYTES, memberId } from '../../lib/channel/membership/member.js'
import { SeenCookie } from '../../lib/http/cookies/seen-cookie.js'
import { writeToken } from '../../lib/sessions/session/write-token.js'
import { SimRandom } from '../../lib/testing/sim-random.js'
import { Browser } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { cartAt, frontEnds } from '../conformance/front-ends.js'
import { EMBEDDED } from '../conformance/set-ups.js'
import { SEED } from '../helpers/seed.js'

const REFUSED = /--|0x[\da-f]{3}/i

test('a cookie that was escaped names the same writes', t => {
  const random = new SimRandom(SEED)
  const cookie = new SeenCookie('seen', ['secret'], 'sid')
  let escaped = 0
  for (let seq = 1; seq <= 3_000; seq++) {
    const token = writeToken({ origin: memberId(1_800_000_000_000, random.bytes(MEMBER_ID_RANDOM_BYTES)), seq })
    const values = [cookie.value([token]), cookie.decisiveValue(token, seq)]
    const header = `seen=${escapeSql(values[0]!)}; seen.id=${escapeSql(values[1]!)}`
    const { seats, decisive } = cookie.read(header)
    const areSigned = cookie.isSigned(seats[0]!.value) && cookie.isSigned(decisive!.value)
    if (REFUSED.test(header) || !areSigned || seats[0]!.tokens?.join() !== token || decisive!.token !== token)
      t.fail(header)
    if (header.includes('!')) escaped++
  }
  t.true(escaped > 0)
})

test('any text can be escaped for firewalls', async t => {
  const text = fc.string({ unit: fc.constantFrom('-', '0', 'x', 'X', 'a', '1f3', '~') })
  await fc.assert(fc.property(text, one => !REFUSED.test(escapeSql(one)) && unescapeSql(escapeSql(one)) === one))
  t.is(escapeSql('a---0x1f3'), 'a-!-!-0!x1f3')
})

// A store alone sets no helper cookies.
for (const frontEnd of frontEnds.slice(0, adapters.length + 1)) {
  test.serial(
    `${frontEnd.name}: a member whose start time gives two dashes escapes them, and is no slower`,
    async t => {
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
      const beganMs = wall()
      await group.settled(cartAt(browser, here, '/?cart=milk'))
      t.true(wall() - beganMs < 100, 'the write does not wait for the slow member')
      const seen = [...browser.cookies].filter(([name]) => name.startsWith('tribeline_seen'))
      t.true(seen.length === 2 && seen.every(([, value]) => value.includes('-!-') && !REFUSED.test(value)))
      group.delay(member, c, 350)
      await group.settled(cartAt(browser, here, '/?cart=rum'))
      t.is(await group.settled(cartAt(browser, there)), 'rum')
    },
  )
}
