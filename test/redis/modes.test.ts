import test from 'ava'
import { readAfterExit } from '../helpers/run-script.js'
import { PACKAGES, redisGroup } from './redis-group.js'

for (const name of PACKAGES) {
  for (const mode of ['standalone', 'client']) {
    test.serial(`${name}: a ${mode} process finishes its writes, and exits by itself`, async t => {
      const url = `'redis://127.0.0.1:${(await redisGroup(t)).redis.port}'`
      const client =
        name === 'redis' ? `redis.createClient({ url: ${url} })` : `new redis.Redis(${url}, { lazyConnect: true })`
      const setUp = `import * as redis from '${name}'
        import { redisHome } from 'tribeline/redis'
        const sessions = { home: redisHome({ client: ${client} }) }`
      t.is(await readAfterExit(setUp, mode), 'tea')
    })
  }
}
