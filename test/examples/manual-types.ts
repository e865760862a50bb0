// Compiles the programs of the README, the manual and the examples against a packed package. The argument is its file.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { blocksOf, manualBlocks, manualPages } from './manual-blocks.js'

/** Many blocks continue an earlier one, which has made these. */
const GIVEN = `declare const cluster: import('tribeline').Cluster, channel: import('tribeline').Channel
declare const sessions: import('tribeline').DeltaManager & Function, users: import('tribeline').Users`
/** An entry point, export, member or option is missing. Other errors are usual for fragments, and for JavaScript without types. */
const MISSING = /TS(2305|2614|2724|1362|2339|2551|2353|2561|2554):|TS2307: Cannot find module 'tribeline/
/** A program in JavaScript adds properties to these types of other libraries without declaring them. */
const NOT_OURS = /on type '(IncomingMessage|Request<|SessionData|Readonly<ContextVariableMap>|unknown)/
const NAMED_MEMBER = /(?<=`(await )?)(cluster|channel)(?!\.mjs)(\.\w+)+/g

const project = mkdtempSync(join(tmpdir(), 'tribeline-types-'))
process.on('exit', () => rmSync(project, { recursive: true }))
const installed = join(project, 'node_modules/tribeline')
mkdirSync(installed, { recursive: true })
execFileSync('tar', ['-xzf', resolve(process.argv[2]!), '-C', installed, '--strip-components=1'])
for (const name of readdirSync('node_modules'))
  symlinkSync(resolve('node_modules', name), join(project, 'node_modules', name))

const programs = new Map<string, string>()
for (const { name, language, code } of [...blocksOf(installed, 'README.md'), ...manualBlocks(installed)])
  if (/^[jt]s$/.test(language))
    programs.set(`${name.replace(':', '-')}.${code.includes('require(') ? 'c' : 'm'}${language}`, code)
for (const file of readdirSync(join(installed, 'examples')).filter(file => file.endsWith('.mjs')))
  programs.set(file, readFileSync(join(installed, 'examples', file), 'utf8'))
// The text names members too, as in `cluster.users.join(session, id)`.
const text = manualPages(installed).map(page => readFileSync(join(installed, 'lib/docs', page), 'utf8'))
programs.set('text.mts', text.join().match(NAMED_MEMBER)!.join(';\n'))
for (const [file, code] of programs) writeFileSync(join(project, file), code)
writeFileSync(join(project, 'given.d.ts'), GIVEN)
const compilerOptions = {
  checkJs: true,
  strict: false,
  noEmit: true,
  skipLibCheck: true,
  module: 'nodenext',
  types: ['node'],
  experimentalDecorators: true,
}
// @fastify/session declares `request.session` too, and the first declaration wins.
const config = { compilerOptions, files: ['session-types.mts'], include: ['*'] }
writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config))

const { stdout, stderr } = spawnSync(process.execPath, [resolve('node_modules/ts7/bin/tsc')], {
  cwd: project,
  encoding: 'utf8',
})
assert.equal(stderr, '')
assert.doesNotMatch(stdout, /^error |TS1005/m, 'The compiler has stopped before it checked the types')
assert.deepEqual(
  stdout.split('\n').filter(line => MISSING.test(line) && !NOT_OURS.test(line)),
  [],
)
console.log(`Compiled ${programs.size} programs`)
