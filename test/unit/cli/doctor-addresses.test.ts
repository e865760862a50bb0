import test from 'ava'
import type { Network, Runtime } from '../../../lib/base/runtime/runtime.js'
import { diagnose } from '../../../lib/cli/doctor/diagnosis.js'
import { examine } from '../../../lib/cli/doctor/examination.js'
import { resolveClusterOptions } from '../../../lib/cluster/cluster-options.js'
import { type ClusterOptions, createChannel } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { settled } from '../../simulation/counters.js'

const WEB = '10.0.0.1'
const HERE = '10.0.0.2'
/** A further address of the doctor's host, which no other host reaches. */
const OTHER = '172.17.0.1'
const RECORDS: Record<string, string[]> = { shop: [WEB, HERE], other: [WEB, OTHER], web: [WEB], here: [HERE] }

const listing = (...hosts: string[]): ClusterOptions => ({
  membership: { service: 'static', members: hosts.map(host => `${host}:4000`) },
})

interface Row {
  /** The options of the server on the other host. */
  readonly web?: ClusterOptions
  readonly doctor?: ClusterOptions
  /** The addresses of the doctor's host. */
  readonly addresses?: readonly string[]
  /** Whether a server runs on the doctor's host, at `HERE`. */
  readonly runsHere?: true
  readonly cause?: string
  readonly says?: RegExp
}

const ROWS: Record<string, Row> = {
  'the seeds are host names, and one is this host': { runsHere: true, doctor: listing('web', 'here') },
  'the seeds are addresses, and one is this host': { runsHere: true, doctor: listing(WEB, HERE) },
  'each host has its own name in dns': {
    runsHere: true,
    doctor: { membership: { service: 'static', dns: ['web:4000', 'here:4000'] } },
  },
  'this host is the only seed, and another server has joined it': { runsHere: true, doctor: listing('here') },
  'this host is the only seed, and no other server is known': {
    doctor: listing('here'),
    cause: 'dns-self',
    says: /^here:4000 leads only to this member itself/,
  },
  'one seed is this host, and the other refuses': {
    doctor: { membership: { service: 'static', members: ['here:4000', 'web:4001'] } },
    cause: 'refused',
    says: /^10\.0\.0\.1:4001 refuses connections.*may listen on another address/,
  },
  'discovery lists the second address': { addresses: [OTHER, HERE], doctor: { membership: { dns: 'shop:4000' } } },
  'the option names another address than discovery': {
    addresses: [HERE, OTHER],
    doctor: { membership: { dns: 'other:4000' }, receiver: { address: HERE } },
    cause: 'address',
    says: /lists this host as 172\.17\.0\.1\. Set receiver\.address to 172\.17\.0\.1/,
  },
  'the server here has started on the first address, and discovery lists the second': {
    addresses: [HERE, OTHER],
    runsHere: true,
    doctor: { membership: { dns: 'other:4000' } },
    cause: 'address',
    says: /^here listens on 10\.0\.0\.2:4000, but discovery leads to 172\.17\.0\.1\. Restart/,
  },
  'this host announces an address on which it does not listen': {
    addresses: [HERE, OTHER],
    doctor: { receiver: { announce: OTHER } },
    cause: 'address',
    says: /but announces 172\.17\.0\.1\. Correct receiver\.announce/,
  },
  'a listed server announces an address that nobody reaches': {
    web: { receiver: { announce: '10.9.9.9' } },
    doctor: listing(WEB),
    cause: 'address',
    says: /^web responds at another address, but announces 10\.9\.9\.9:4000.*receiver\.announce/,
  },
  'multicast works, but all hosts announce the same address': {
    web: { receiver: { announce: HERE } },
    cause: 'address',
    says: /^web is heard by multicast, but announces 10\.0\.0\.2:4000, which leads to this host/,
  },
  'multicast works, but the announced address does not respond': {
    web: { receiver: { announce: '10.9.9.9' } },
    cause: 'silent',
    says: /^web is heard by multicast.*receiver\.address.*receiver\.announce.*firewall/,
  },
  'the addresses are right, but no multicast arrives': {
    web: listing(),
    addresses: [HERE, OTHER],
    doctor: { membership: { members: [`${WEB}:4000`] } },
    cause: 'multicast',
    says: /^web can be reached, but no heartbeat.*membership\.bind/,
  },
}

for (const [title, row] of Object.entries(ROWS)) {
  test(`the doctor's verdict if ${title}`, async t => {
    const { web = {}, doctor = {}, addresses = [HERE], runsHere, cause, says = /^$/ } = row
    const sim = new SimCluster<Runtime>({
      seed: 1,
      async launch({ name, runtime }) {
        if (name === 'web') await createChannel({ name, runtime, ...web }).start()
        else if (runsHere) await createChannel({ name, runtime }).start()
        return runtime
      },
    })
    const [, runtime] = (await sim.started('web', 'here')) as [Runtime, Runtime]
    if (runsHere) await sim.run(2_000)
    const network: Network = {
      ...runtime.network,
      addresses: () => addresses.map(address => ({ address, family: 'IPv4', internal: false })),
      lookup: async name => RECORDS[name] ?? [],
      listen: async (endpoint, accept) =>
        endpoint.host === OTHER ? { endpoint, unref() {}, close() {} } : await runtime.network.listen(endpoint, accept),
    }
    const { channel } = resolveClusterOptions(doctor, 'doctor')
    const { findings } = diagnose(await settled(sim, examine({ ...runtime, network }, channel), 30_000))
    t.deepEqual(
      findings.map(one => one.cause),
      cause === undefined ? [] : [cause],
    )
    t.regex(findings.map(({ problem, change }) => `${problem}. ${change}`).join(), says)
  })
}
