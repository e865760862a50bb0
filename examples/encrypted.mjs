/**
 * Members that share a secret, and a stranger that does not have it.
 * Install: npm install ./tribeline-*.tgz
 * Start: node encrypted.mjs
 */
import { randomBytes } from 'node:crypto'
import { createCluster } from 'tribeline'

// A real one comes from the environment, and is the same on all members: "openssl rand -base64 32" makes one.
const secret = randomBytes(32).toString('base64')
// Keeps the cluster on this machine. Leave both out to join members on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }

const left = await createCluster({ name: 'left', secret, ...here })
const right = await createCluster({ name: 'right', secret, ...here })
const stranger = await createCluster({ name: 'stranger', secret: randomBytes(32).toString('base64'), ...here })

const map = left.map('prices')
await Promise.all([map.ready, right.map('prices').ready, stranger.map('prices').ready])
await map.setAcked('apples', 120, { ack: 'applied' })
console.log(`right reads ${right.map('prices').get('apples')}`)
console.log(`the stranger reads ${stranger.map('prices').get('apples')}`)

await Promise.all([left, right, stranger].map(member => member.leave()))
