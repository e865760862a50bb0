import { readdirSync, readFileSync } from 'node:fs'
import test from 'ava'
import { decodeFrame } from '../../lib/channel/wire/codec.js'
import { decodeDatagram } from '../../lib/channel/wire/datagram.js'
import { PREFIX_BYTES } from '../../lib/channel/wire/frame.js'
import { decodeMessage } from '../../lib/replication/messages/message-codec.js'
import { wireJson } from '../helpers/wire-json.js'

// The bytes that a released version has written. These files never change. Each release gets a folder of its own.
const folder = new URL('../../../test/golden/0.1/', import.meta.url)
const names = readdirSync(folder).flatMap(file => /^(.*)\.hex$/.exec(file)?.[1] ?? [])
const values = JSON.parse(readFileSync(new URL('values.json', folder), 'utf8')) as Readonly<Record<string, unknown>>

function decoded(name: string): unknown {
  const bytes = Buffer.from(readFileSync(new URL(`${name}.hex`, folder), 'latin1').trim(), 'hex')
  if (name === 'datagram') return decodeDatagram(bytes)
  return name.startsWith('replication-') ? decodeMessage(bytes) : decodeFrame(bytes.subarray(PREFIX_BYTES))
}

/** The value without fields that did not exist in that version. */
function known(now: unknown, then: unknown): unknown {
  if (Array.isArray(now) && Array.isArray(then)) return now.map((each, index) => known(each, then[index]))
  if (typeof now !== 'object' || now === null || typeof then !== 'object' || then === null) return now
  return Object.fromEntries(
    Object.entries(then).map(([key, each]) => [key, known((now as Record<string, unknown>)[key], each)]),
  )
}

for (const name of names) {
  test(`0.1 ${name}: a message of version 0.1 is still decoded to the same value`, t => {
    const now = wireJson(decoded(name))
    t.deepEqual(known(now, values[name]), values[name])
  })
}

test('there is an expected value for every golden message', t => {
  t.deepEqual(names.sort(), Object.keys(values).sort())
  t.true(names.length >= 26)
})
