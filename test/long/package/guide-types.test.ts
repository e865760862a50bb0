import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import test from 'ava'
import { manualBlocks, SCRIPTS, scriptOf, TYPED_SERVER } from '../../examples/manual-blocks.js'

test('the examples of the guides compile in strict TypeScript', t => {
  // Within the package, its name resolves through its exports.
  const folder = mkdtempSync('dist/guides-')
  t.teardown(() => rmSync(folder, { recursive: true }))
  for (const page of Object.keys(SCRIPTS)) writeFileSync(`${folder}/${page}.mts`, scriptOf('.', page))
  writeFileSync(`${folder}/server.mts`, manualBlocks('.').find(({ name }) => name === TYPED_SERVER)!.code)
  const compilerOptions = { strict: true, noEmit: true, skipLibCheck: true, module: 'nodenext', types: ['node'] }
  writeFileSync(`${folder}/tsconfig.json`, JSON.stringify({ compilerOptions }))
  const { status, stdout } = spawnSync(process.execPath, ['node_modules/ts7/bin/tsc', '-p', folder], {
    encoding: 'utf8',
  })
  t.deepEqual({ status, stdout }, { status: 0, stdout: '' })
})
