import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import session from 'express-session'
import fileStore from 'session-file-store'
import dropIn from '../../../lib/http/express-session.js'
import { checkStore } from '../../conformance/migration-suite.js'

test('migrate: from session-file-store', async t => {
  const path = mkdtempSync(join(tmpdir(), 'tribeline-files-'))
  t.teardown(() => rmSync(path, { recursive: true }))
  await checkStore(t, new (fileStore(session))({ path, retries: 0 }), true)
  const ofDropIn = new (fileStore(dropIn as never))({ path })
  t.true(Number(await promisify(ofDropIn.length!).call(ofDropIn)) > 0, 'the factory also takes our module')
})
