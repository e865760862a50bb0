import test from 'ava'
import { decodeEntries, encodeEntry } from '../../../../lib/storage/disk/journal/journal-format.js'

const MARKER = Buffer.from('8c1f03a97be25d46', 'hex')
const CONTENTS = ['first', 'the second entry', 'third']
const ENTRIES = CONTENTS.map(text => encodeEntry(MARKER, [Buffer.from(text.slice(0, 2)), Buffer.from(text.slice(2))]))
const FILE = Buffer.concat(ENTRIES)
const ENDS = ENTRIES.map((_, at) => Buffer.concat(ENTRIES.slice(0, at + 1)).length)

function read(bytes: Buffer): [string[], number] {
  const { entries, damaged } = decodeEntries(MARKER, bytes)
  return [entries.map(String), damaged]
}

test('journal format: an entry is the marker, the length, the CRC-32 and the content', t => {
  t.is(ENTRIES[0]!.toString('hex'), '8c1f03a97be25d46' + '05000000' + '57ee7192' + '6669727374')
})

test('journal format: a file that ends anywhere, or in zeros, is not damaged', t => {
  for (let length = 0; length <= FILE.length; length++)
    t.deepEqual(read(FILE.subarray(0, length)), [CONTENTS.filter((_, at) => ENDS[at]! <= length), 0])
  t.deepEqual(read(Buffer.concat([FILE, Buffer.alloc(4_096)])), [CONTENTS, 0])
})

test('journal format: any wrong byte costs one entry, and is reported unless it looks like a torn tail', t => {
  const lastLength = ENDS[1]! + MARKER.length
  for (let at = 0; at < FILE.length; at++) {
    const bytes = Buffer.from(FILE)
    bytes[at]! ^= 0x40
    const hit = ENDS.findIndex(end => at < end)
    const isTorn = at >= lastLength && at < lastLength + 4
    t.deepEqual(read(bytes), [CONTENTS.toSpliced(hit, 1), isTorn ? 0 : 1], `byte ${at}`)
  }
})
