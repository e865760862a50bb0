import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { createNodeRuntime } from '../../../../lib/base/runtime/node-runtime.js'
import { serveAgent } from '../../../../lib/http/balance/agent.js'

test('a load balancer that connects is told the weight, and the connection ends', async t => {
  let weight = 100
  const listener = await serveAgent(createNodeRuntime(), { host: '127.0.0.1', port: 0 }, () => weight)
  const ask = (): Promise<string> => text(connect(listener.endpoint.port, '127.0.0.1'))
  t.is(await ask(), '100%\n')
  weight = 49
  t.is(await ask(), '49%\n')
  listener.close()
  await t.throwsAsync(ask, { code: 'ECONNREFUSED' })
})
