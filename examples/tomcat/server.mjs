/**
 * A Node server that shares its sessions with the application /shop of a Tomcat cluster. `npm run demo:tomcat` starts it.
 * Install: npm install ./tribeline-*.tgz express
 * Set CLUSTER_SECRET for all Node servers to the same output of "openssl rand -base64 32".
 * For Apache's mod_jk, set AJP_SECRET to the secret in workers.properties.
 * Start: node server.mjs conf/server.xml node1 3000 8010 4400
 */
import express from 'express'
import { createCluster, readSecrets } from 'tribeline'
import { createAjpServer } from 'tribeline/ajp'
import { clusterSession } from 'tribeline/http'
import { fromServerXml, tomcatHome } from 'tribeline/tomcat'

const [serverXml, name = 'node1', httpPort = 3000, ajpPort = 8010, tribesPort = 4400] = process.argv.slice(2)
const home = tomcatHome({
  ...(await fromServerXml(serverXml, { context: '/shop', properties: process.env })),
  receiver: { address: process.env.POD_IP, port: tribesPort },
})
const cluster = await createCluster({
  name,
  group: process.env.CLUSTER_GROUP ?? 'shop',
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // `save` fails if a member does not confirm the change. A Tomcat that has just started needs time for that.
  sessions: { home, onShortfall: 'throw', ackTimeoutMs: 10_000 },
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1', port: 0 },
})

/** Some paths of Shop.java, moved to Node. */
const actions = new Map([
  ['count', ({ session }) => session.set('visits', (session.get('visits') ?? 0) + 1)],
  ['set', ({ session, query }) => session.set(query.name, query.value)],
  ['login', ({ session }) => session.login('ann', { keep: true, roles: ['buyer'] })],
])

const app = express()
app.use(clusterSession({ cluster, routing: 'tomcat' }))
app.all('/shop/node/end', async (req, res) => {
  await req.session.logout()
  res.end()
})
app.all('/shop/node/:action', async (req, res) => {
  const action = actions.get(req.params.action)
  if (action !== undefined) {
    await action(req)
    await req.session.save()
  }
  const lines = [...req.session.entries()].map(([key, value]) => `${key}=${value}\n`)
  if (req.session.principal !== undefined) lines.unshift(`_user=${req.session.principal}\n`)
  res.type('text').send(lines.join(''))
})

// For Apache's mod_jk, which can send /shop/node/* here and the rest to Tomcat.
const { AJP_SECRET } = process.env
if (AJP_SECRET) await createAjpServer(app, { port: Number(ajpPort), secret: AJP_SECRET })
const server = app.listen(Number(httpPort), '127.0.0.1')
server.on('listening', () => console.log(`${name}: http://127.0.0.1:${httpPort}/shop/node/count`))

cluster.drainOnSignal()
