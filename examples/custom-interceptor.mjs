/**
 * An interceptor, a function that sees every message between members. This one counts the bytes from each sender.
 * Install: npm install ./tribeline-*.tgz
 * Start: node custom-interceptor.mjs
 */
import { randomBytes } from 'node:crypto'
import { createCluster, dispatch, tcpFailureDetector } from 'tribeline'

const bytes = new Map()
const byteCounter = {
  name: 'byte-counter',
  receive(message, from, next) {
    bytes.set(from.name, (bytes.get(from.name) ?? 0) + message.payload.length)
    return next(message, from)
  },
}

const secret = randomBytes(32).toString('base64')
// Keeps the cluster on this machine. Leave both out to join members on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }
const left = await createCluster({ name: 'left', secret, ...here })
// A list of interceptors replaces the default one, so it names the two default interceptors as well.
const interceptors = [byteCounter, dispatch(), tcpFailureDetector()]
const right = await createCluster({ name: 'right', secret, ...here, interceptors })

const session = left.sessions.create()
for (let count = 1; count <= 10; count++) await left.sessions.commit(session.set('count', count), { ack: 'applied' })
console.log(`right received ${bytes.get('left')} bytes from left`)

await Promise.all([left.leave(), right.leave()])
