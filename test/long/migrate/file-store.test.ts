import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import session from 'express-session'
import fileStore from 'session-file-store'
import { checkStore } from '../../conformance/migration-suite.js'

test('migrate: from session-file-store', async t => {
  const path = mkdtempSync(join(tmpdir(), 'tribeline-files-'))
  t.teardown(() => rmSync(path, { recursive: true }))
  await checkStore(t, new (fileStore(session))({ path, retries: 0 }), true)
})
