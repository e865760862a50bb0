import test from 'ava'
import { readArguments } from '../../../lib/cli/arguments.js'
import { clusterOptionsOf } from '../../../lib/cli/cluster-flags.js'
import { server } from '../../../lib/cli/server.js'
import { sessions } from '../../../lib/cli/sessions.js'
import { jsonOf } from '../../../lib/cli/terminal.js'
import { MemoryTerminal } from './memory-terminal.js'

test('names of digits stay text, and numbers become numbers', t => {
  const { values } = readArguments(
    server,
    '--group 2027 --name 007 --location=1 --port 4001 --weight 2 --partitions 8'.split(' '),
  )
  t.like(clusterOptionsOf(server.flags, values, new MemoryTerminal()), {
    group: '2027',
    name: '007',
    receiver: { port: 4_001 },
    sessions: { location: '1', weight: 2, partitions: 8 },
  })
})

test('a list can have commas and spaces, with or without quotes', t => {
  for (const list of [['a:1,b:2'], [' a:1 , b:2,'], ['a:1 b:2'], ['a:1,', 'b:2'], ['a:1', '--member=b:2']]) {
    t.deepEqual(readArguments(sessions, ['--member', ...list, '--json']).values, { member: ['a:1', 'b:2'], json: true })
  }
  t.throws(() => readArguments(sessions, ['--member', ' ,']), { message: /^--member needs a value/ })
})

test('an id can begin with dashes, and a misspelt option is still refused', t => {
  for (const id of ['-zv0Baz1', '-abcdefg', '--v0Baz1', '--abcdef…']) {
    t.deepEqual(readArguments(sessions, ['--json', id]), { values: { json: true }, operands: [id] })
  }
  for (const option of ['--atributes', '--JSON', '--Limits=5']) {
    t.throws(() => readArguments(sessions, [option]), { message: /has no option/ })
  }
})

test('JSON has no control or direction characters, and keeps its value', t => {
  const value = { 'a\u202e': ['\u009b2J\u007f\u2066\u2028\n\\\u{e0041}', 'ü'] }
  t.regex(jsonOf(value), /^[\n -~]+ü[\n -~]+$/)
  t.deepEqual(JSON.parse(jsonOf(value)), value)
})
