import { execFileSync } from 'node:child_process'
import test from 'ava'
import protobuf from 'protobufjs/minimal.js'
import { ProtocolError } from '../../../../lib/base/errors.js'
import { decodeFields } from '../../../../lib/replication/messages/entry-codec.js'

const REFUSED: readonly (readonly [what: string, bytes: Buffer, message: RegExp])[] = [
  ['a million empty entries', Buffer.alloc(2_200_000, '3200', 'hex'), /too many fields/],
  ['a packed list', Buffer.from('7a020102', 'hex'), /wrong type/],
  ['a number of 2^53', Buffer.from('388080808080808010', 'hex'), /too large/],
  ['a length beyond the end', Buffer.from('32ff01', 'hex'), /Unreadable/],
  ['groups within groups', Buffer.alloc(100_000, 'c302', 'hex'), /Unreadable/],
]

for (const [what, bytes, message] of REFUSED) {
  test(`${what}: the message is refused`, t => {
    t.throws(() => decodeFields(bytes), { instanceOf: ProtocolError, message })
  })
}

test('numbers are plain, and the protobufjs of the application is unchanged', t => {
  t.like(decodeFields(Buffer.from('38ffffffffffffff0f', 'hex')), { round: Number.MAX_SAFE_INTEGER, id: 0 })
  t.deepEqual(Object.keys(protobuf.roots), [])
  t.is(typeof protobuf.Reader.create(Uint8Array.of(1)).uint64(), 'object')
})

test('frames are encoded and decoded in a process that may not make code from text', t => {
  const codec = new URL('../../../../lib/channel/wire/codec.js', import.meta.url)
  const program = `import('${codec}').then(it => console.log('%j', it.decodeFrame(it.encodeFrame({ kind: 'echo', nonce: 7 }), 4)))`
  const printed = execFileSync(process.execPath, ['--disallow-code-generation-from-strings', '-e', program])
  t.deepEqual(JSON.parse(printed.toString()), { kind: 'echo', nonce: 7 })
})
