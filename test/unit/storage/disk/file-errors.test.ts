import test from 'ava'
import { kindOf, reasonOf } from '../../../../lib/storage/disk/files/file-errors.js'
import { FILE_ERRORS, fileError } from '../../../simulation/disk/sim-volume.js'

test('file errors are classified by their code or errno, also as the cause of another error', t => {
  const errors = FILE_ERRORS.map(name => fileError(name, 'write'))
  t.deepEqual(errors.map(kindOf), ['full', 'full', 'denied', 'device'])
  t.deepEqual(
    errors.map(cause => kindOf(new Error('Not open', { cause }))),
    errors.map(kindOf),
  )
  t.is(reasonOf(fileError('EDQUOT', 'write')), 'EDQUOT: disk quota exceeded')
})

test("LevelDB's texts for a full disk are recognized, also those of Windows", t => {
  const texts = [
    'No space left on device',
    'There is not enough space on the disk.',
    'The disk is full.',
    'Access is denied.',
  ]
  t.deepEqual(
    texts.map(text => kindOf(new Error(`IO error: 000003.log: ${text}`))),
    ['full', 'full', 'full', 'other'],
  )
})
