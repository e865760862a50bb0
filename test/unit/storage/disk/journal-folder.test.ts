import { closeSync, openSync, readdirSync, writeSync } from 'node:fs'
import test from 'ava'
import { nodeFiles } from '../../../../lib/storage/disk/files/node-files.js'
import { JournalFolder } from '../../../../lib/storage/disk/journal/journal-folder.js'
import { temporaryFolder } from '../../../helpers/temporary-folder.js'

test('a journal that is removed while its writer has it open is neither read nor counted again', t => {
  const folder = new JournalFolder(nodeFiles(), temporaryFolder())
  folder.make()
  const fd = openSync(folder.fileOf(Buffer.alloc(8)), 'wx')
  writeSync(fd, 'an entry')
  t.is(folder.bytes(), 8)
  for (const name of folder.seal()) folder.remove(name)
  t.deepEqual([folder.seal(), folder.bytes()], [[], 0])
  closeSync(fd)
  t.deepEqual(readdirSync(folder.path), [])
})
