import test from 'ava'
import { OtherHosts } from '../../../lib/replication/other-hosts.js'

test('a member that keeps refusing the question has an earlier release, and counts as running', async t => {
  let nowMs = 0
  const [old, hung] = [
    { id: '1', name: 'old' },
    { id: '2', name: 'hung' },
  ]
  const missing = [
    { member: old, reason: 'rejected' },
    { member: hung, reason: 'timeout' },
  ]
  const channel = {
    hosts: [old, hung],
    group: { pollDiscovery: () => [] },
    rpc: () => ({ request: async () => ({ replies: [], missing }) }),
  }
  const hosts = new OtherHosts({ clock: { monotonic: () => nowMs }, channel } as never)
  const running = async (): Promise<string[]> =>
    (await hosts.ask({ writer: '', origins: [] })).flatMap(({ name, history }) => (history?.hasWrites ? name : []))
  t.deepEqual(await running(), [])
  nowMs = 1_000
  t.deepEqual(await running(), ['old'])
})
