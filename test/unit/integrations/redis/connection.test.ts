import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import type { ClientSocket } from '../../../../lib/integrations/redis/clients/redis-client.js'
import { Connection, PING } from '../../../../lib/integrations/redis/link/connection.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

/** A connection whose commands get a response only when the test says so, except the first one on each socket. */
async function connect() {
  const clock = new VirtualClock()
  const openedAtMs: number[] = []
  const responders: (() => void)[] = []
  const open = async (): Promise<ClientSocket> => {
    openedAtMs.push(clock.nowMs)
    let sent = 0
    return {
      host: '',
      send: () => new Promise<void>(respond => (sent++ === 0 ? respond() : responders.push(respond))),
      subscribe: async () => {},
    }
  }
  const connection = new Connection({ name: '', open }, { clock, timeoutMs: 5_000, probe: PING })
  const advance = async (ms: number): Promise<void> => {
    await turn()
    for (let leftMs = ms; leftMs > 0; leftMs -= 50) {
      clock.advance(50)
      await turn()
    }
  }
  await turn()
  return { connection, openedAtMs, advance, respond: () => responders.shift()?.() }
}

test('a socket that goes silent right after a response is replaced as early as any other', async t => {
  for (const isProbeAnswered of [false, true]) {
    const { connection, openedAtMs, advance, respond } = await connect()
    await advance(1_000)
    connection.send(['GET', 'key']).catch(() => {})
    if (isProbeAnswered) respond()
    await advance(5_000)
    t.is(Math.floor(openedAtMs[1]! / 50) * 50, 3_500)
    connection.close()
  }
})

test('a socket whose responses are late but keep coming is not silent', async t => {
  const { connection, openedAtMs, advance, respond } = await connect()
  const replies = Array.from({ length: 3 }, () => connection.send(['GET', 'key']))
  for (const reply of replies) {
    await advance(900)
    t.true(connection.isOpen)
    respond()
    await reply
  }
  t.is(openedAtMs.length, 1)
  connection.close()
})
