/**
 * The channel without sessions: membership, a broadcast with its receipt, and RPC.
 * Install: npm install ./tribeline-*.tgz
 * Start: node channel.mjs
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createChannel } from 'tribeline'

const secret = randomBytes(32).toString('base64')
// Keeps the group on this machine. Leave both out to reach members on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }
const [left, right] = ['left', 'right'].map(name => createChannel({ name, group: 'chat', secret, ...here }))

right.on('message', ({ text }, from) => console.log(`${from.name} says ${text}`))
right.rpc('add', ([a, b]) => a + b)
// start() resolves before discovery has finished.
await Promise.all([left, right].flatMap(channel => [once(channel, 'memberAdded'), channel.start()]))

const receipt = await left.send({ text: 'hello' }, { ack: 'applied' })
console.log(`${receipt.outcome}: applied by ${receipt.applied} of ${receipt.wanted}`)

const { replies } = await left.rpc('add').request([20, 22])
console.log(`${replies[0].member.name} replies ${replies[0].value}`)

const [[member, reason]] = await Promise.all([once(left, 'memberDisappeared'), right.stop()])
console.log(`${member.name} is gone: ${reason}`)
await left.stop()
