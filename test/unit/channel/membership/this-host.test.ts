import test from 'ava'
import type { Network, Runtime } from '../../../../lib/base/runtime/runtime.js'
import { onThisHost } from '../../../../lib/channel/membership/this-host.js'

test('a process that stays on its host hears only that host, also if multicast is routed over loopback', t => {
  const own = ['127.0.0.1', '0.0.0.0', '192.0.2.7']
  const bindDatagram: Network['bindDatagram'] = (_options, { message }) => {
    for (const host of [...own, '192.0.2.8']) message(new Uint8Array(), { host, port: 45564 })
    return undefined as never
  }
  const runtime = { network: { bindDatagram, addresses: () => [{ address: '192.0.2.7' }] } } as unknown as Runtime
  const heard: string[] = []
  onThisHost(runtime).bindDatagram({} as never, { message: (_bytes, { host }) => void heard.push(host), failed() {} })
  t.deepEqual(heard, own)
})
