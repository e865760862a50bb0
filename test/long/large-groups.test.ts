import test from 'ava'
import { SimulatedGroup } from '../../bench/simulated-group.js'

for (const [manager, service] of [
  ['delta', 'static'],
  ['backup', 'multicast'],
] as const) {
  test(`64 members with ${manager} and ${service}: an idle one receives at most 15 messages a second`, async t => {
    const group = new SimulatedGroup(64, { sessions: { manager }, membership: { service } })
    const start = await group.start()
    const { messages } = await group.idle()
    t.true(messages <= 15, `${messages} messages`)
    // Twice the members have four times the pairs, and 128 may use 40 MB.
    t.true(start.bytes <= 10e6, `the start took ${start.bytes} bytes`)
  })
}
