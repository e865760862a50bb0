/**
 * Two members of a cluster in one process, without HTTP: one writes a session, the other reads it.
 * Install: npm install ./tribeline-*.tgz
 * Start: node two-members.mjs
 */
import { randomBytes } from 'node:crypto'
import { createCluster } from 'tribeline'

const secret = randomBytes(32).toString('base64')
// Keeps the cluster on this machine. Leave both out to join members on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }
const left = await createCluster({ name: 'left', secret, ...here })
left.on('memberAdded', member => console.log(`left sees ${member.name}`))
const right = await createCluster({ name: 'right', secret, ...here })

const session = left.sessions.create({ attributes: [['cart', ['apples']]] })
// `applied`: the promise resolves when another member has the write.
const receipt = await left.sessions.commit(session.set('user', 'Ada'), { ack: 'applied' })
console.log(`written: ${receipt.outcome}, on ${receipt.applied} other member(s)`)
console.log(`right reads ${right.sessions.find(session.id).get('user')}`)

await Promise.all([left.leave(), right.leave()])
