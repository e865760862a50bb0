import { once } from 'node:events'
import { createServer } from 'node:http'
import test, { type ExecutionContext } from 'ava'
import express from 'express'
import sinon from 'sinon'
import { sessionOf } from '../../lib/http/express.js'
import session from '../../lib/http/express-session.js'
import { createCluster, type Interceptor, sharedCluster } from '../../lib/index.js'
import { startDeployer } from '../../lib/integrations/deploy/deployer.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { httpGet, portWithoutTimeouts } from '../helpers/http-client.js'

function watchWarnings(t: ExecutionContext): () => string {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  return () => warn.args.map(([text, options]) => `${options?.code}: ${text}`).join('\n')
}

test('the errors of common mistakes name their remedy', async t => {
  const cluster = await createCluster({ mode: 'standalone' })
  t.teardown(() => cluster.leave())
  const mistakes: [() => unknown, RegExp][] = [
    [() => createCluster({ maxInactiveInterval: 60 } as never), /did you mean sessions\.maxInactiveInterval\?/],
    [() => createCluster({ dns: 'shop:4000' } as never), /did you mean membership\.dns\?/],
    [() => cluster.users.endAll(17 as never), /Argument principal .* got 17\. Pass String\(id\)/],
    [() => cluster.map('prices').set('tea', 3, 5_000 as never), /Argument options .* Pass \{ ttlMs: 5000 \}/],
    [() => startDeployer({ cluster: sharedCluster() } as never), /await getCluster\(\)/],
  ]
  for (const [mistake, message] of mistakes) {
    const { stack = '' } = await t.throwsAsync(async () => mistake(), { code: 'INVALID_OPTION', message })
    t.regex(stack, message)
  }
})

test.serial("the store's sessionOf names the right import for a request of the drop-in", async t => {
  const warnings = watchWarnings(t)
  const cluster = await createCluster({ mode: 'standalone' })
  const app = express().use(session({ cluster, secret: 'a secret for the cookies' }))
  const server = createServer(app.use((req, res) => void res.send(String(sessionOf(req)))))
  t.teardown(() => cluster.drain({ server, graceMs: 0 }).then(() => {}))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.like(await httpGet(portWithoutTimeouts(server), '/', {}), { status: 200 })
  t.regex(warnings(), /TRIBELINE_WRONG_IMPORT: .*'tribeline\/express-session'/)
})

test.serial("an interceptor's error names the interceptor, and is no internal error", async t => {
  const warnings = watchWarnings(t)
  let fails = false
  const audit: Interceptor = {
    name: 'audit',
    send(message, next) {
      if (!fails) return next(message)
      fails = false
      throw new Error('no audit log')
    },
  }
  const passing: Interceptor = { name: 'passing', send: (message, next) => next(message) }
  const group = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, interceptors: name === 'a' ? [passing, audit] : [] }),
  })
  await group.started('a')
  fails = true
  await group.started('b')
  t.regex(warnings(), /TRIBELINE_LISTENER_ERROR: The interceptor "audit" has thrown: no audit log/)
  t.notRegex(warnings(), /INTERNAL_ERROR/)
})
