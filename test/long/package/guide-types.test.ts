import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import test from 'ava'
import { codeOf, SCRIPTS, scriptOf, TYPED_SERVER } from '../../examples/manual-blocks.js'

const BEFORE_ROUTE = `import express from 'express'
import { sharedCluster } from 'tribeline'
import session, { sessionOf } from 'tribeline/express-session'
declare function authenticate(body: unknown): Promise<string | undefined>
const app = express().use(session({ cluster: sharedCluster({ name: process.env.NAME, group: process.env.GROUP }) }))
`

test('the examples of the guides compile in strict TypeScript', t => {
  // Within the package, its name resolves through its exports.
  const folder = mkdtempSync('dist/guides-')
  t.teardown(() => rmSync(folder, { recursive: true }))
  for (const page of Object.keys(SCRIPTS)) writeFileSync(`${folder}/${page}.mts`, scriptOf('.', page))
  writeFileSync(`${folder}/server.mts`, codeOf(TYPED_SERVER))
  writeFileSync(`${folder}/merge.mts`, codeOf('merge-function'))
  const route = codeOf('remember-me')
  for (const file of ['login.mts', 'login.cts']) writeFileSync(`${folder}/${file}`, BEFORE_ROUTE + route)
  const compilerOptions = {
    strict: true,
    exactOptionalPropertyTypes: true,
    noEmit: true,
    skipLibCheck: true,
    module: 'nodenext',
    types: ['node'],
  }
  writeFileSync(`${folder}/tsconfig.json`, JSON.stringify({ compilerOptions }))
  const { status, stdout } = spawnSync(process.execPath, ['node_modules/ts7/bin/tsc', '-p', folder], {
    encoding: 'utf8',
  })
  t.deepEqual({ status, stdout }, { status: 0, stdout: '' })
})
