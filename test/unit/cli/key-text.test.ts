import { execFileSync } from 'node:child_process'
import test from 'ava'
import * as fc from 'fast-check'
import { keyIn, keyText, valueText } from '../../../lib/cli/key-text.js'
import { testWith } from '../../helpers/platform.js'

const ODD = [
  '',
  'a b',
  "it's",
  "'a'",
  '$(id)',
  '`id`',
  '*',
  '~',
  '=x',
  '--yes',
  '-h',
  '\\u{41}',
  'a\\b',
  '\u001b[2J',
  'a\nb',
  '\0',
]

test('an ordinary key is printed as it is', t => {
  for (const key of ['ann_192.0.2.7', 'user:7/cart', 'zoë@example.com', '::1', '-1']) t.is(keyText(key), key)
})

test('each printed key can be read again, and has no control characters', async t => {
  await fc.assert(
    fc.property(fc.oneof(fc.constantFrom(...ODD), fc.string({ unit: 'binary' }), fc.string()), key => {
      const text = keyText(key)
      t.notRegex(text, /[\p{C}\p{Zl}\p{Zp}]|^'?--/u)
      t.is(keyIn(text), key)
      t.is(keyIn(text.replace(/^'|'$/g, '')), key)
    }),
  )
})

testWith('sh')('a shell passes each printed key on as one word, and runs nothing', t => {
  const output = execFileSync('sh', ['-c', `printf '%s\\n' ${ODD.map(keyText).join(' ')}`], { encoding: 'utf8' })
  t.deepEqual(output.split('\n').slice(0, -1).map(keyIn), ODD)
})

test('a value keeps its lines, but cannot move the cursor', t => {
  t.is(valueText('a\r\n\tb\u001b[2J\rc'), 'a\n\tb?[2J?c')
  t.is(valueText({ name: '\u202e' }), '{\n  "name": "\\u202e"\n}')
})
