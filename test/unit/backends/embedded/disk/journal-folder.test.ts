import { closeSync, openSync, readdirSync, writeSync } from 'node:fs'
import test from 'ava'
import { isFull, JournalFolder } from '../../../../../lib/backends/embedded/disk/journal/journal-folder.js'
import { temporaryFolder } from '../../../../helpers/temporary-folder.js'

test('a journal that is removed while its writer has it open is neither read nor counted again', t => {
  const folder = new JournalFolder(temporaryFolder())
  folder.make()
  const fd = openSync(folder.fileOf(Buffer.alloc(8)), 'wx')
  writeSync(fd, 'an entry')
  t.is(folder.bytes(), 8)
  for (const name of folder.seal()) folder.remove(name)
  t.deepEqual([folder.seal(), folder.bytes()], [[], 0])
  closeSync(fd)
  t.deepEqual(readdirSync(folder.path), [])
})

test("LevelDB's texts for a full disk are recognized, also those of Windows", t => {
  const texts = [
    'No space left on device',
    'There is not enough space on the disk.',
    'The disk is full.',
    'Access is denied.',
  ]
  t.deepEqual(
    texts.map(text => isFull(new Error(`IO error: 000003.log: ${text}`))),
    [true, true, true, false],
  )
})
