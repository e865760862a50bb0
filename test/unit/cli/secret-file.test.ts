import test from 'ava'
import { UsageError } from '../../../lib/cli/command.js'
import { commandSecrets } from '../../../lib/cli/secret-file.js'
import { testWith } from '../../helpers/platform.js'
import { secretFile } from '../../integration/cli-helpers.js'
import { MemoryTerminal } from './memory-terminal.js'

test('each line of the file is a secret, and so is the whole text', t => {
  const terminal = new MemoryTerminal()
  const text = '# managed by a tool\nthe secret that is old\r\n\n  the secret that is new\n'
  t.deepEqual(commandSecrets(secretFile(t, text), terminal), [
    'the secret that is old',
    'the secret that is new',
    text,
    text.trim(),
  ])
  t.deepEqual(terminal.warned, [])
})

testWith('file modes')('a file that every user can read brings a warning, which says what to do', t => {
  const terminal = new MemoryTerminal()
  const file = secretFile(t, 'a secret of the group', 0o644)
  t.deepEqual(commandSecrets(file, terminal), ['a secret of the group'])
  t.is(terminal.warned.length, 1)
  t.regex(terminal.warned[0] ?? '', /^Warning: every user of this host can read .*: chmod 600 \//)
})

test('a file that is missing or empty is an error', t => {
  const terminal = new MemoryTerminal()
  t.throws(() => commandSecrets('/no/such/file', terminal), {
    instanceOf: UsageError,
    message: /^--secret-file cannot be read: ENOENT/,
  })
  t.throws(() => commandSecrets(secretFile(t, ' \n'), terminal), {
    instanceOf: UsageError,
    message: /Make one: openssl.*only empty lines/,
  })
})
