import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'

const GROUP = '228.0.0.4'
const LOOPBACK = '127.0.0.1'
const TRIES = 20
const PAUSE_MS = 50

/** Sends a datagram to itself by multicast on the loopback interface. Resolves with the reason if that fails. */
export async function multicastProblem(): Promise<string | undefined> {
  const socket = createSocket('udp4')
  let isHeard = false
  socket.once('message', () => (isHeard = true))
  try {
    await once(socket.bind(0), 'listening')
    socket.addMembership(GROUP, LOOPBACK)
    socket.setMulticastInterface(LOOPBACK)
    socket.setMulticastTTL(0)
    for (let tries = 0; tries < TRIES && !isHeard; tries++) {
      const error = await new Promise(sent => socket.send('?', socket.address().port, GROUP, sent))
      if (error) throw error
      await delay(PAUSE_MS)
    }
    return isHeard ? undefined : 'no datagram arrives'
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? String(error)
  } finally {
    socket.close()
  }
}
