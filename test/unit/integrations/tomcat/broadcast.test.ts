import test from 'ava'
import { JavaReader } from '../../../../lib/integrations/tomcat/java/stream-reader.js'
import { Broadcast } from '../../../../lib/integrations/tomcat/sessions/broadcast.js'
import { readMessage } from '../../../../lib/integrations/tomcat/sessions/messages.js'
import { ACK, FrameSplitter, frameOf } from '../../../../lib/integrations/tomcat/tribes/frames.js'
import { Peers } from '../../../../lib/integrations/tomcat/tribes/peers.js'
import { SimCluster } from '../../../../lib/testing/sim-cluster.js'

/** A sender, and two Tomcats that only acknowledge. The older one is paused. */
async function group() {
  const heard: string[] = []
  const times: number[] = []
  let peers!: Peers
  let broadcast!: Broadcast
  const sim = new SimCluster<true>({
    seed: 1,
    async launch({ name, runtime }): Promise<true> {
      if (name === 'node') {
        peers = new Peers({ runtime, dropTime: 3_000, frame: frameOf, returned() {} })
        broadcast = new Broadcast(runtime.clock, peers, '/shop', () => false)
      }
      await runtime.network.listen({ host: sim.host(name).address, port: 4_000 }, stream => {
        const frames = new FrameSplitter(() => 1_000)
        const onBody = (body: Buffer): void => {
          const { kind, atMs } = readMessage(new JavaReader(body).object()!)!
          heard.push(`${name} ${kind}`)
          times.push(atMs)
          stream.write(frameOf(ACK))
        }
        return { data: bytes => frames.push(bytes, onBody), closed() {} }
      })
      return true
    },
  })
  await sim.started('node', 'old', 'new')
  const meet = (name: string, aliveMs = 0) =>
    peers.heard({
      host: sim.host(name).address,
      port: 4_000,
      aliveMs,
      uniqueId: name,
      domain: '',
      payload: '',
      isLeaving: false,
    })
  meet('old', 60_000)
  sim.pause('old')
  return {
    sim,
    peers,
    heard,
    times,
    meet,
    send: (kind: 'created' | 'expired') => broadcast.send(0, [{ kind, fullId: 'A' }]),
  }
}

test('a new Tomcat gets a change only after the oldest member, and with a later time', async t => {
  const { sim, heard, times, meet, send } = await group()
  meet('new')
  send('expired')
  await sim.run(1_000)
  sim.resume('old')
  await sim.run(100)
  t.deepEqual(heard, ['old expired', 'new expired'])
  t.true(times[1]! - times[0]! >= 1_000)
})

test('a new member gets the earlier changes that the oldest one still lacks, in order', async t => {
  const { sim, heard, meet, send } = await group()
  send('created')
  meet('new')
  send('expired')
  sim.resume('old')
  await sim.run(100)
  t.deepEqual(
    heard.filter(line => line.startsWith('new')),
    ['new created', 'new expired'],
  )
})

test('a silent member holds no change back from the others', async t => {
  const { sim, peers, heard, meet, send } = await group()
  meet('new')
  send('expired')
  // As the channel does.
  for (let ms = 0; ms < 3_500; ms += 500) {
    await sim.run(500)
    meet('new')
    peers.tick()
  }
  await sim.run(100)
  t.deepEqual(heard, ['new expired'])
})
