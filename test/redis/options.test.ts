import test from 'ava'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { createCluster, type SessionsOptions } from '../../lib/index.js'
import { redisHome } from '../../lib/integrations/redis/index.js'
import { runScript } from '../helpers/run-script.js'

const home = redisHome({ client: createClient() })

const refused: readonly (readonly [SessionsOptions, RegExp])[] = [
  [{ home, manager: 'backup' }, /^Option sessions\.manager must be left out with sessions\.home; got "backup"$/],
  [{ home, weight: 0 }, /sessions\.weight must be left out/],
  [{ home, backupIntervalMs: 100 }, /sessions\.backupIntervalMs must be left out/],
  [{ home, copies: 'all' }, /sessions\.copies must be a number with sessions\.home/],
  [{ home, expireSessionsOnShutdown: true }, /sessions\.expireSessionsOnShutdown must be false with sessions\.home/],
  [{ home: {} as never }, /sessions\.home must be the result of postgresHome, redisHome/],
]

for (const [sessions, message] of refused) {
  test(`refused: ${Object.keys(sessions).join(' and ')}`, async t => {
    await t.throwsAsync(createCluster({ sessions }), { code: 'INVALID_OPTION', message })
  })
}

test('a client must be one, and options must be known', t => {
  const client = new Redis({ lazyConnect: true })
  const message = /client must be a client of the package 'redis' \(5 or later\) or 'ioredis' \(4 or later\)/
  t.throws(() => redisHome({ client: {} as never }), { message })
  t.throws(() => redisHome(undefined as never), { message })
  t.throws(() => redisHome({ client, prefix: 'a{b' }), { message: /prefix must be 1 to 64 characters without/ })
  t.throws(() => redisHome({ client, ttl: 5 } as never), { message: /ttl must be one of the known names/ })
})

for (const client of ['new Redis({ lazyConnect: true, keyPrefix })', 'createClient({ keyPrefix })']) {
  test(`in production, ${client} needs a prefix`, async t => {
    const start = (keyPrefix: string, options = ''): Promise<unknown> =>
      runScript(
        `import { Redis } from 'ioredis'
        import { createClient } from 'redis'
        import { redisHome } from 'tribeline/redis'
        const keyPrefix = '${keyPrefix}'
        redisHome({ client: ${client}, ${options} })`,
        { NODE_ENV: 'production' },
      )
    await t.throwsAsync(start('shop:'), { message: /Option prefix must be set.*prefix: "shop:tl:".*prefix: "tl:"/ })
    await t.notThrowsAsync(Promise.all([start('shop:', "prefix: 'tl:'"), start('')]))
  })
}
