import test from 'ava'
import { Browser } from '../../conformance/adapter-suite.js'
import { cartAt, frontEnds } from '../../conformance/front-ends.js'
import { libraries } from '../../conformance/session-libraries.js'
import { EXTERNAL } from '../../conformance/set-ups.js'

const stores = frontEnds.filter(front => libraries.some(({ name }) => name === front.name))

for (const setUp of EXTERNAL) {
  for (const mode of ['member', 'standalone'] as const) {
    test.serial(`${setUp.name}, ${mode}: a store without routeCookie does not trust the cache`, async t => {
      const group = await setUp.start(t, { mode })
      const [a, b] = group.web
      group.loseNotices?.()
      if (mode === 'member') group.delay(a, b, 1_500)
      for (const { name, serve } of stores) {
        const [here, there] = [await serve(t, a), await serve(t, b)]
        const browser = new Browser(here)
        for (const cart of ['tea', 'jam', 'egg']) {
          await group.settled(cartAt(browser, here, `/?cart=${cart}`))
          t.is(await group.settled(cartAt(browser, there)), cart, name)
        }
      }
    })
  }
}
