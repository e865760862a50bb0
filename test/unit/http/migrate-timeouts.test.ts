import test from 'ava'
import session from 'express-session'
import { TribelineStore } from '../../../lib/http/express.js'
import dropIn, { upgradeSession } from '../../../lib/http/express-session.js'
import type { Cluster } from '../../../lib/index.js'

/** It never starts, so each error comes from the call itself. */
const cluster = new Promise<Cluster>(() => {})
const secret = 'signs the cookies before and after the migration'
const INTEGRATIONS: Record<string, (options: object) => unknown> = {
  session: options => dropIn({ cluster, secret, ...options }),
  upgradeSession: options => upgradeSession({ cluster, secret, ...options }),
  TribelineStore: options => new TribelineStore({ cluster, ...options }),
}

/** The option that is refused, if any. */
function refusal(configure: (options: object) => unknown, settings: object, own: object, read = 'cluster'): unknown {
  try {
    return void configure({ ...own, migrate: { store: Object.assign(new session.MemoryStore(), settings), read } })
  } catch (error) {
    return (error as { option?: string }).option ?? error
  }
}

for (const [name, configure] of Object.entries(INTEGRATIONS)) {
  test(`${name} refuses to migrate if it would certainly lengthen the old store's timeout`, t => {
    // The store does not know whether the cookie has a `maxAge`.
    const ttl = name === 'TribelineStore' ? undefined : 'ttl'
    for (const [settings, own, expected] of [
      [{ disableTouch: true }, { ttl: 600 }, 'passive'],
      [{ options: { disableTouch: true } }, { ttl: 600, passive: false }, 'passive'],
      [{ disableTouch: true }, { ttl: 600, passive: true }, undefined],
      [{ ttl: 600 }, { ttl: 86_400 }, ttl],
      [{ options: { ttl: 3_600 } }, { ttl: 86_400, maxInactiveInterval: 7_200, maxLifetime: 0 }, ttl],
      [{ options: { expiration: 60_000 } }, { ttl: 600 }, ttl],
      [{ ttl: 600 }, { ttl: 600 }, undefined],
      [{ ttl: 600 }, { ttl: 86_400, maxInactiveInterval: 600 }, undefined],
      [{ ttl: 600 }, { ttl: 86_400, maxLifetime: 600 }, undefined],
      [{ ttl: () => 60 }, { ttl: 86_400 }, undefined],
      [{}, { ttl: 86_400 }, undefined],
    ] as const)
      for (const read of ['store', 'cluster'])
        t.is(refusal(configure, settings, own, read), expected, JSON.stringify([settings, own]))
  })
}

test('session() migrates if its cookie or resave may have extended the sessions in the old store', t => {
  const configure = INTEGRATIONS['session']!
  t.is(refusal(configure, { ttl: 600 }, { cookie: { maxAge: 86_400_000 } }), undefined)
  t.is(refusal(configure, { ttl: 600 }, { cookie: { maxAge: 86_400_000 }, ttl: 86_400 }), undefined)
  t.is(refusal(configure, { ttl: 600 }, { cookie: () => ({ maxAge: 86_400_000 }), ttl: 86_400 }), undefined)
  t.is(refusal(configure, { disableTouch: true }, { ttl: 600, resave: true }), undefined)
})
