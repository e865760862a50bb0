import { Buffer } from 'node:buffer'
import test from 'ava'
import { GroupKeys } from '../../../../lib/channel/security/group-keys.js'
import { readSecrets } from '../../../../lib/channel/security/secrets.js'
import { resolveSecurity } from '../../../../lib/channel/security/security-options.js'
import { SAVED_FORMS } from '../../../helpers/saved-forms.js'

const [OLD, FRESH] = ['//the+old+secret+in+base64=', 'the fresh secret, a phrase']

for (const [form, save] of Object.entries(SAVED_FORMS)) {
  test(`a file of secrets with ${form}`, t =>
    t.deepEqual(readSecrets(save(`${OLD} # until May\n${FRESH}\n`)), [OLD, FRESH]))
}

for (const [value, secrets] of [
  [`${OLD}\n`, [OLD]],
  [`${OLD}, x${OLD},`, [OLD, `x${OLD}`]],
  [FRESH, [FRESH]],
  [`;Ansible managed: do not edit\n//managed by a tool\n${OLD}`, [OLD]],
  [`-----BEGIN PRIVATE KEY-----\n${OLD}`, [`-----BEGIN PRIVATE KEY-----\n${OLD}`]],
  [`#${OLD}`, [`#${OLD}`]],
  [`# Ansible managed\n${OLD}`, [OLD]],
] as const) {
  test(`the variable ${JSON.stringify(value)}`, t => t.deepEqual(readSecrets(value), [...secrets]))
}

for (const [source, message] of [
  [undefined, /must be set/],
  ['./test/fixtures/certificates/member.key', /the name of a file/],
  [Buffer.from(`$ANSIBLE_VAULT;1.1;AES256\n${OLD}`), /header/],
  ['$(CLUSTER_SECRET)', /placeholder/],
  [JSON.stringify([OLD, OLD]), /JSON/],
  [{ file: OLD }, /looks like a secret/],
  [' ', /only empty lines/],
  [Buffer.from('# Ansible managed\n'), /comments/],
  [Buffer.from(`${OLD}\nshort`), /line 2 of the Buffer; got "5 characters"$/],
  [Buffer.alloc(32, 0x81), /binary data/],
  [{ file: '/no/such/file' }, /\/no\/such\/file.*ENOENT/],
] as const) {
  test(`no secret: ${message}`, t => void t.throws(() => readSecrets(source), { code: 'INVALID_OPTION', message }))
}

test('a string signs as it is, and its trimmed form is accepted unless that is too short', t => {
  const cookiesOf = (secret: unknown): unknown =>
    resolveSecurity({ secret: secret as string }, 'shop')?.keys.map(keys => keys.cookie())
  const keysOf = (...secrets: string[]): string[] => secrets.map(secret => new GroupKeys(secret, 'shop').cookie())
  t.deepEqual(cookiesOf(`${OLD}\n`), keysOf(`${OLD}\n`, OLD))
  t.deepEqual(cookiesOf('short'.padEnd(16)), keysOf('short'.padEnd(16)))
  t.deepEqual(cookiesOf(Buffer.from(`${OLD}\n`)), keysOf(OLD))
})
