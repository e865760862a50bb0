/** Each entry point compiles without `skipLibCheck` in a project that has only the packages that the manual names for it. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import test from 'ava'
import { temporaryFolder } from '../../helpers/temporary-folder.js'

const { dependencies, exports } = JSON.parse(readFileSync('package.json', 'utf8'))
const PAGE = readFileSync('lib/docs/reference/typescript.md', 'utf8')

/** The entry points, by the cell of the manual that names their packages. */
const groups = new Map<string, string[]>()
for (const path of Object.keys(exports).filter(path => path !== './package.json')) {
  const entry = `tribeline${path.slice(1)}`
  const cell = PAGE.split(`| \`${entry}\` | `)[1]?.split(' |')[0] ?? 'no other package'
  groups.set(cell, [...(groups.get(cell) ?? []), entry])
}

for (const [cell, entries] of groups) {
  test(`the types of ${entries.join(', ')} compile with ${cell}`, t => {
    const project = temporaryFolder()
    t.teardown(() => rmSync(project, { recursive: true }))
    const filter = (path: string): boolean => !/\.(c?js|map)$/.test(path)
    for (const part of ['package.json', 'dist/lib', 'dist/cjs'])
      cpSync(part, join(project, 'node_modules/tribeline', part), { recursive: true, filter })
    const peers = [...cell.matchAll(/`(.+?)`/g)].map(([, name]) => name!)
    for (const name of [...Object.keys(dependencies), '@types/node', ...peers]) {
      const link = join(project, 'node_modules', name)
      mkdirSync(dirname(link), { recursive: true })
      symlinkSync(resolve('node_modules', name), link, 'junction')
    }
    writeFileSync(
      join(project, 'app.mts'),
      entries.map((entry, n) => `import * as part${n} from '${entry}'\n`).join(''),
    )
    writeFileSync(
      join(project, 'app.cts'),
      entries.map((entry, n) => `import part${n} = require('${entry}')\n`).join(''),
    )
    const compilerOptions = { strict: true, module: 'nodenext', target: 'es2022', types: [], noEmit: true }
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
    const { status, stdout } = spawnSync(process.execPath, ['node_modules/ts7/bin/tsc', '-p', project], {
      encoding: 'utf8',
    })
    t.deepEqual({ status, stdout }, { status: 0, stdout: '' })
  })
}
