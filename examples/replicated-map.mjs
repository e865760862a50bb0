/**
 * A map that every member of a cluster holds, without HTTP.
 * Install: npm install ./tribeline-*.tgz
 * Start: node replicated-map.mjs
 */
import { randomBytes } from 'node:crypto'
import { createCluster } from 'tribeline'

const secret = randomBytes(32).toString('base64')
// Keeps the cluster on this machine. Leave both out to join members on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }
const left = await createCluster({ name: 'left', secret, ...here })
const right = await createCluster({ name: 'right', secret, ...here })

const prices = left.map('prices')
const copy = right.map('prices')
// A map is ready when it has the entries of the other members.
await Promise.all([prices.ready, copy.ready])
const receipt = await prices.setAcked('apples', 120, { ack: 'applied' })
console.log(`written: ${receipt.outcome}`)
console.log(`right reads ${copy.get('apples')}`)

await Promise.all([left.leave(), right.leave()])
