import { readFileSync } from 'node:fs'
import test from 'ava'
import { createNodeRuntime } from '../../../lib/base/runtime/node-runtime.js'
import { runHere } from '../../integration/cli-helpers.js'

async function call(...args: string[]): Promise<{ code: number; printed: string; warned: string }> {
  const { code, terminal } = await runHere(args, createNodeRuntime())
  return { code, printed: terminal.printed.join('\n'), warned: terminal.warned.join('\n') }
}

test('without a command, or with an unknown one, the program lists the commands and fails', async t => {
  const [nothing, unknown, asked] = [await call(), await call('sever'), await call('--help')]
  t.deepEqual([nothing.code, unknown.code, asked.code], [2, 2, 0])
  t.regex(unknown.warned, /^There is no command "sever"\.\n\nUsage: npx --no tribeline COMMAND/)
  t.is(nothing.warned, asked.printed)
  t.is(nothing.printed + unknown.printed, '')
})

for (const flag of ['--version', '-v', 'version']) {
  test(`tribeline ${flag} prints the version of the package, and nothing else`, async t => {
    const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
    t.deepEqual(await call(flag), { code: 0, printed: version, warned: '' })
  })
}

test('the help of every command has its options, exit codes and an example, in lines that fit', async t => {
  const { printed } = await call('--help')
  const names = [...printed.matchAll(/^ {2}(\w+) /gm)].map(([, name = '']) => name)
  t.true(names.includes('server'))
  for (const name of names) {
    const { code, printed: help } = await call(name, '--wrong', '--help')
    t.is(code, 0)
    t.regex(
      help,
      new RegExp(`^Usage: npx --no tribeline ${name}[^]*\\nOptions\\n[^]*\\nExit codes\\n[^]*\\nExample\\n`),
    )
    t.deepEqual(
      help.split('\n').filter(line => line.length > 80 && !line.startsWith('  npx')),
      [],
    )
  }
})

const mistakes: readonly [string, readonly string[], RegExp][] = [
  ['an unknown option', ['--prot', '1'], /^"server" has no option --prot\. It has --name, .* and --help\./],
  ['a name every object has', ['--toString'], /^"server" has no option --toString\./],
  ['an option without its value', ['--port', '--name', 'a'], /^--port needs a value: --port PORT\./],
  ['an option that is given twice', ['--group', 'a', '--group', 'b'], /^--group is given twice/],
  ['an operand', ['now'], /^"server" takes only options; got also "now"\./],
  ['a port that does not exist', ['--port', '70000'], /^--port must be a whole number from 0 to 65535; got 70000\./],
  ['a port in words', ['--port', 'http'], /^--port must be a whole number from 0 to 65535; got "http"\./],
  ['an address without a port', ['--no-secret', '--member', 'host'], /^--member must be 'host:port' .*; got "host"\./],
  ['an address that is not multicast', ['--multicast', '10.0.0.1:1'], /^--multicast must be an IPv4 multicast address/],
  [
    'a health port of 0',
    ['--health-port', '0'],
    /^--health-port must be a port from 1 to 65535, or ADDRESS:PORT; got "0"/,
  ],
  ['a time in words', ['--drain-timeout', '5s'], /^--drain-timeout must be a whole number from 0 to 600; got "5s"/],
  ['a weight below 0', ['--weight=-1'], /^--weight must be a whole number from 0 to 1000; got "-1"/],
]

for (const [what, args, message] of mistakes) {
  test(`${what} is refused: the error names the option, what is allowed, and what came`, async t => {
    const { code, printed, warned } = await call('server', ...args)
    t.is(code, 2)
    t.regex(warned, message)
    t.true(warned.endsWith('\nSee npx --no tribeline server --help'))
    t.is(printed.replace(/^Joining.*/, ''), '')
  })
}
