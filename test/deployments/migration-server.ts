/** One server of `migration.ts`: `migration-server.js NUMBER STEP`. */
import { RedisStore } from 'connect-redis'
import { createClient } from 'redis'
import { createCluster, readSecrets } from '../../lib/index.js'
import { INTEGRATIONS, migratingShop, type Step, sessionsAt } from '../conformance/migrating-shop.js'

const [number, step] = process.argv.slice(2).map(Number) as [number, Step]
const client = createClient({ url: 'redis://127.0.0.1' })
if (step < 3) await client.connect()
const options = { name: `shop-${number}`, group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) }
const cluster = step === 0 ? undefined : await createCluster(options)
const server = migratingShop(sessionsAt(step, INTEGRATIONS[number % 2]!, new RedisStore({ client }), cluster))
server.listen(8080 + number, '127.0.0.1', () => process.send?.('listening'))
process.once('disconnect', async () => {
  await cluster?.drain({ server, graceMs: 0, handOverTimeoutMs: 2_000 })
  process.exit()
})
