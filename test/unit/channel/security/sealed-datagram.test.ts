import { Buffer } from 'node:buffer'
import { randomFillSync } from 'node:crypto'
import test from 'ava'
import { GroupKeys } from '../../../../lib/channel/security/group-keys.js'
import { DatagramOpener, DatagramSealer } from '../../../../lib/channel/security/sealed-datagram.js'

const random = { bytes: (length: number) => randomFillSync(new Uint8Array(length)), uint32: () => 0 }
const current = new GroupKeys('the current secret', 'shop')
const next = new GroupKeys('the next secret', 'shop')
const datagram = Buffer.from('a heartbeat')

test('a datagram is opened by everybody who has the secret, and nothing of it can be read before', t => {
  const sealed = new DatagramSealer(current, random).seal(datagram)
  t.false(Buffer.from(sealed).includes('heart'))
  t.deepEqual(new DatagramOpener([current]).open(sealed), datagram)
  t.deepEqual(new DatagramOpener([next, current]).open(sealed), datagram)
})

test('a datagram of another secret or another group, or in clear text, is refused', t => {
  const opener = new DatagramOpener([current])
  t.is(opener.open(new DatagramSealer(next, random).seal(datagram)), 'another secret')
  t.is(
    opener.open(new DatagramSealer(new GroupKeys('the current secret', 'blog'), random).seal(datagram)),
    'another secret',
  )
  t.is(opener.open(datagram), 'clear text')
  t.is(opener.open(new Uint8Array(0)), 'clear text')
})

test('a datagram with any byte changed or cut off is refused', t => {
  const opener = new DatagramOpener([current])
  const sealed = new DatagramSealer(current, random).seal(datagram)
  for (let at = 0; at < sealed.length; at++) {
    const changed = Uint8Array.from(sealed)
    changed[at]! ^= 1
    t.is(typeof opener.open(changed), 'string', `byte ${at}`)
    t.is(typeof opener.open(sealed.subarray(0, at)), 'string', `length ${at}`)
  }
  t.deepEqual(opener.open(sealed), datagram)
})

test('a datagram that is sent again is refused, and one that was overtaken is not', t => {
  const opener = new DatagramOpener([current])
  const sealer = new DatagramSealer(current, random)
  const [first, second] = [sealer.seal(datagram), sealer.seal(datagram)]
  t.deepEqual(opener.open(second), datagram)
  t.deepEqual(opener.open(first), datagram)
  t.is(opener.open(first), 'replayed')
  t.is(opener.open(second), 'replayed')
})
