import test from 'ava'
import { InvalidOptionError } from '../../../lib/base/errors.js'
import type { ReceiverOptions } from '../../../lib/channel/channel-options.js'
import { resolveClusterOptions } from '../../../lib/cluster/cluster-options.js'

const resolved = (receiver: Partial<ReceiverOptions>): ReceiverOptions =>
  resolveClusterOptions({ receiver }, 'node1').channel.receiver

test('if an announced port is forwarded, the member does not listen on another port', t => {
  t.like(resolved({ announce: 'node1.example:5000' }), { port: 4_000, autoBind: 1 })
  t.like(resolved({ announce: 'node1.example' }), { port: 4_000, autoBind: 100 })
  t.like(resolved({ announce: '[fd00::1]:5000', port: 4_100, autoBind: 7 }), { port: 4_100, autoBind: 1 })
  const error = t.throws(() => resolved({ announce: 'node1.example:5000', port: 0 }), {
    instanceOf: InvalidOptionError,
  })
  t.is(error?.message, 'Option receiver.port must be set, because receiver.announce has a port; got 0')
})

test('an address that stands for all addresses cannot be announced', t => {
  for (const announce of ['0.0.0.0', '0.0.0.0:4000', '::', '[::]:4000', '0:0:0:0:0:0:0:0']) {
    t.is(t.throws(() => resolved({ announce }), { instanceOf: InvalidOptionError })?.option, 'receiver.announce')
  }
})
