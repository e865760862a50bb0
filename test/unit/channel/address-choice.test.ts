import test from 'ava'
import { createNodeRuntime } from '../../../lib/base/runtime/node-runtime.js'
import type { Network } from '../../../lib/base/runtime/runtime.js'
import { type ClusterOptions, createChannel } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'

const LOOPBACKS = ['127.0.0.1', '127.0.1.1', '::1']
const FIRST = '10.0.2.15'
const SECOND = '192.168.56.5'
const IPV6 = 'fdaa::5'
const RECORDS: Record<string, readonly string[]> = {
  second: ['192.168.56.4', SECOND],
  ipv6: ['fdaa::4', IPV6],
  both: [IPV6, FIRST],
  'ipv6-peers': ['fdaa::4'],
  debian: ['127.0.1.1'],
  'no-route': ['2001:db8::1'],
}
const ROUTES = { '10.': FIRST, '192.': SECOND, fdaa: IPV6, '127.': '127.0.0.1' }

interface Row {
  readonly dns?: string[]
  readonly members?: string[]
  readonly receiver?: ClusterOptions['receiver']
  readonly network?: Partial<Record<keyof Network, unknown>>
  readonly announces: string
  /** Default: what it announces. */
  readonly listens?: string
  readonly waitsMs?: number
}

const ROWS: Record<string, Row> = {
  'nothing is listed': { announces: FIRST },
  'DNS lists the second': { dns: ['second'], announces: SECOND },
  'DNS lists the IPv6 one': { dns: ['ipv6'], announces: IPV6 },
  'DNS lists both families': { dns: ['both'], announces: FIRST },
  'SRV records list it': { dns: ['_srv'], announces: IPV6 },
  'the list has it, after a peer in another network': {
    members: ['10.0.2.4:4000', `${SECOND}:4000`],
    announces: SECOND,
  },
  'only peers are listed': { members: ['192.168.56.4:4000'], announces: SECOND },
  'only IPv6 peers are listed': { dns: ['ipv6-peers'], announces: IPV6 },
  'a name leads to loopback': { dns: ['debian'], announces: FIRST },
  'the peers have no route': { dns: ['no-route'], announces: FIRST },
  'the network knows no routes': { dns: ['ipv6-peers'], network: { sourceAddress: undefined }, announces: FIRST },
  'the lookup fails': { dns: ['failing'], announces: FIRST },
  'the lookup hangs': { dns: ['hanging'], announces: FIRST, waitsMs: 1_000 },
  'one of two lookups fails': { dns: ['failing', 'ipv6'], announces: IPV6 },
  'one of two lookups hangs': { dns: ['hanging', 'ipv6'], announces: IPV6, waitsMs: 1_000 },
  'the host has one address, and the lookup hangs': {
    dns: ['hanging'],
    network: { addresses: () => [{ address: SECOND, family: 'IPv4', internal: false }] },
    announces: SECOND,
  },
  'it is explicit': { dns: ['hanging', 'ipv6'], receiver: { address: SECOND }, announces: SECOND },
  'it is explicit, and interfaces cannot be listed': {
    receiver: { address: SECOND },
    network: {
      addresses() {
        throw new Error('uv_interface_addresses')
      },
    },
    announces: SECOND,
  },
  'another one is announced': { dns: ['ipv6'], receiver: { announce: 'nat' }, listens: FIRST, announces: 'nat' },
  'it listens on all': { dns: ['ipv6'], receiver: { address: '::' }, listens: '::', announces: IPV6 },
  'it listens on all of IPv4': {
    dns: ['ipv6', 'second'],
    receiver: { address: '0.0.0.0' },
    listens: '0.0.0.0',
    announces: SECOND,
  },
  'it listens on all of IPv4, and IPv6 is listed': {
    dns: ['ipv6'],
    receiver: { address: '0.0.0.0' },
    listens: '0.0.0.0',
    announces: FIRST,
  },
}

async function lookup(name: string): Promise<readonly string[]> {
  if (name === 'hanging') await new Promise(() => {})
  return RECORDS[name] ?? Promise.reject(Object.assign(new Error(name), { code: 'EAI_AGAIN' }))
}

for (const [title, row] of Object.entries(ROWS)) {
  test(`the address of a member if ${title}`, async t => {
    const { dns = [], members = [], receiver = {}, announces, listens = announces, waitsMs = 0 } = row
    const sim = new SimCluster({
      seed: 1,
      async launch({ runtime }) {
        const startMs = runtime.clock.monotonic()
        const seen = { listens: '', waitsMs: -1 }
        const several: Network = {
          ...runtime.network,
          addresses: () =>
            [...LOOPBACKS, 'fe80::5', IPV6, FIRST, SECOND].map(address => ({
              address,
              family: address.includes(':') ? 'IPv6' : 'IPv4',
              internal: LOOPBACKS.includes(address),
            })),
          lookup,
          services: async () => [{ host: IPV6, port: 4_000 }],
          sourceAddress: async ({ host }) => Object.entries(ROUTES).find(([prefix]) => host.startsWith(prefix))?.[1],
          async listen(endpoint) {
            seen.listens = endpoint.host
            seen.waitsMs = Math.round(runtime.clock.monotonic() - startMs)
            return { endpoint, unref() {}, close() {} }
          },
        }
        const network = { ...several, ...row.network } as Network
        const names = dns.map(name => (name.startsWith('_') ? name : `${name}:4000`))
        const membership = { service: 'static', dns: names, members } as const
        const channel = createChannel({ runtime: { ...runtime, network }, receiver, membership })
        await channel.start()
        channel.destroy()
        return { ...seen, announces: channel.local.host }
      },
    })
    t.deepEqual(await sim.started('a'), [{ listens, announces, waitsMs }])
  })
}

test("the host's network names the address of a route, and does not reject if it has none", async t => {
  const { network } = createNodeRuntime()
  t.is(await network.sourceAddress({ host: '127.0.0.1', port: 4_000 }), '127.0.0.1')
  t.is(await network.sourceAddress({ host: '127.0.0.1', port: 0 }), undefined)
})
