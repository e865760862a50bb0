/**
 * A Koa server. Its sessions are on all servers.
 * Install: npm install ./tribeline-*.tgz koa
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node koa.mjs node1 8080
 *                          node koa.mjs node2 8081
 * Then run "curl -c jar -b jar localhost:8080" and "curl -c jar -b jar localhost:8081" in turn: the counter goes on.
 */
import Koa from 'koa'
import { createCluster, readSecrets } from 'tribeline'
import { readyAnswer } from 'tribeline/http'
import { koaSession } from 'tribeline/koa'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name,
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})

const app = new Koa()
app.use((ctx, next) => {
  if (ctx.path !== '/ready') return next()
  const { status, headers, body } = readyAnswer(cluster)
  ctx.status = status
  ctx.set(headers)
  ctx.body = body
})
app.use(koaSession({ cluster }))
app.use(async ctx => {
  if (ctx.path === '/logout') {
    await ctx.session.logout()
    ctx.body = 'bye\n'
    return
  }
  ctx.session.visits = (ctx.session.visits ?? 0) + 1
  ctx.body = `${name}: visit ${ctx.session.visits}\n`
})
app.listen(Number(port), () => console.log(`${name}: http://localhost:${port}/`))

// Graceful shutdown. At SIGTERM it serves for 5 more seconds, so that a load balancer notices that /ready responds with 503.
cluster.drainOnSignal()
