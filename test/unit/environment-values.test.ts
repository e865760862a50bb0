import test from 'ava'
import sinon from 'sinon'
import type { ChannelOptions } from '../../lib/channel/channel-options.js'
import { ownAddress } from '../../lib/channel/membership/own-address.js'
import { resolveClusterOptions } from '../../lib/cluster/cluster-options.js'

const channelOf = (options: object): ChannelOptions => resolveClusterOptions(options, 'node').channel

test('ports and lists can be strings', t => {
  t.like(
    channelOf({
      receiver: { port: '4000' },
      membership: { port: ' 45565\n', members: 'a:1, b:2 c:3,', dns: ['d:4', ' e:5'] },
    }),
    {
      receiver: { port: 4_000 },
      membership: { port: 45_565, members: ['a:1', 'b:2', 'c:3'], dns: ['d:4', 'e:5'] },
    },
  )
  for (const port of ['', '4e3', '0x10', '70000'])
    t.throws(() => channelOf({ receiver: { port } }), { code: 'INVALID_OPTION' })
})

test.serial('addresses that are not set give a warning', t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  for (const [membership, count] of [
    [{ service: 'static', dns: undefined }, 1],
    [{ service: 'static', members: [''] }, 1],
    [{ service: 'static' }, 1],
    [{ dns: '' }, 1],
    [{ service: 'static', members: [] }, 0],
    [{ dns: undefined, members: 'a:1' }, 0],
    [{}, 0],
  ] as const) {
    warn.resetHistory()
    channelOf({ membership })
    t.is(warn.callCount, count, JSON.stringify(membership))
  }
})

test('a link-local address is chosen last', t => {
  const chosen = (...all: string[]): string =>
    ownAddress({
      addresses: () =>
        all.map(address => ({
          address,
          name: 'eth0',
          family: address.includes(':') ? 'IPv6' : 'IPv4',
          internal: false,
        })),
    })
  t.is(chosen('169.254.7.2', 'fd00::5', '10.0.1.5'), '10.0.1.5')
  t.is(chosen('169.254.7.2', 'fd00::5'), 'fd00::5')
  t.is(chosen('fe80::1', '169.254.7.2'), '169.254.7.2')
})

test('the name of any host can be the location, with both managers', t => {
  const location = 'n'.repeat(253)
  for (const manager of ['delta', 'backup'] as const)
    t.like(resolveClusterOptions({ sessions: { manager, location } }, 'node').placement.place, { location })
})
