/** One Express server of `start.ts`: `start-member.js STACK SECRET REDIS_PORT`. It loads the package as a CommonJS application does. */
import { createRequire } from 'node:module'
import { peakMiB } from '../harness/peak-memory.js'

const load = createRequire(import.meta.url)
const [stack, secret, redisPort] = process.argv.slice(2)
const app = load('express')()
const options = { secret, resave: false, saveUninitialized: false }
const startMs = performance.now()
if (stack === 'redis') {
  const client = load('redis').createClient({ url: `redis://127.0.0.1:${redisPort}` })
  void client.connect()
  app.use(load('express-session')({ ...options, store: new (await import('connect-redis')).RedisStore({ client }) }))
} else {
  const local = { membership: { bind: '127.0.0.1', ttl: 0 }, receiver: { address: '127.0.0.1' } }
  const cluster = load('tribeline').sharedCluster({
    group: secret?.slice(0, 8),
    secret,
    sessions: { manager: stack },
    ...local,
  })
  app.use(load('tribeline/express-session')({ ...options, cluster }))
}
const loadMs = performance.now() - startMs
app.get('/', (req: { session: { user?: string } }, res: { json(value: object): void }) => {
  req.session.user = 'ann'
  res.json({ loadMs, peakMiB: peakMiB() })
})
const server = app.listen(0, '127.0.0.1', () => process.send?.(server.address().port))
process.on('disconnect', () => process.exit())
