import test from 'ava'
import { runPlaced } from '../../simulation/placement/placed-run.js'

test('an owner that is cut off does not report a session as expired that the other side keeps in use', async t => {
  t.deepEqual(await runPlaced(50033), [])
})

test('a session that began on a new member beyond a cut is not reported as absent', async t => {
  t.deepEqual(await runPlaced(50167), [])
})
