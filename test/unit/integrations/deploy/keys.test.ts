import { createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { readFileSync } from 'node:fs'
import test from 'ava'
import { keysOf } from '../../../../lib/integrations/deploy/keys.js'

const pair = generateKeyPairSync('ed25519')
const pemOf = (key: KeyObject): string =>
  String(key.export({ type: key.type === 'public' ? 'spki' : 'pkcs8', format: 'pem' }))
const bodyOf = (pem: string): string => pem.split('\n')[1]!
/** Made by `ssh-keygen -t ed25519`. */
const fixture = (name: string): Buffer => readFileSync(`test/fixtures/deploy-keys/${name}`)

const FORMS: Record<string, (pem: string) => string | Buffer> = {
  'line ends of Windows, and a byte order mark': pem => `\ufeff${pem.replaceAll('\n', '\r\n')}`,
  'UTF-16, as PowerShell writes it': pem => Buffer.from(`\ufeff${pem}`, 'utf16le'),
  'indented, after a comment': pem => `# the key of the shop\n${pem.replace(/^/gm, '    ')}`,
  'in one line': pem => pem.replaceAll('\n', ' '),
  'in quotes, with \\n': pem => JSON.stringify(pem),
  'only its base64': bodyOf,
  DER: pem => Buffer.from(bodyOf(pem), 'base64'),
}

for (const [title, write] of Object.entries(FORMS)) {
  test(`a key file is read: ${title}`, t => {
    t.true(keysOf(write(pemOf(pair.publicKey)), 'public', 'key')[0]?.equals(pair.publicKey))
    t.true(keysOf(write(pemOf(pair.privateKey)), 'private', 'key')[0]?.equals(pair.privateKey))
    t.throws(() => keysOf(write(pemOf(pair.privateKey)), 'public', 'key'), { message: /a private ed25519 key/ })
  })
}

test('the keys of ssh-keygen are read, and all public keys of one file', t => {
  const [ssh] = keysOf(fixture('ssh'), 'private', 'key')
  t.deepEqual(keysOf(`${pemOf(pair.publicKey)}${fixture('ssh.pub')}`, 'public', 'key').map(pemOf), [
    pemOf(pair.publicKey),
    pemOf(createPublicKey(ssh!)),
  ])
})

test('a file without a usable key is refused, and the error does not show its text', t => {
  const locked = pair.privateKey.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-128-cbc', passphrase: 'a' })
  for (const given of ['', 'deploy.key', locked, fixture('ssh-locked'), undefined as never])
    t.throws(() => keysOf(given, 'private', 'key'), { message: /got "no key, or one with a passphrase/ })
  t.throws(() => keysOf(fixture('ssh.pub'), 'private', 'key'), { message: /a public ed25519 key/ })
  t.throws(() => keysOf(pemOf(generateKeyPairSync('x25519').publicKey), 'public', 'key'), { message: /x25519/ })
  t.throws(() => keysOf(pemOf(pair.publicKey) + pemOf(pair.privateKey), 'public', 'key'), { message: /a private/ })
})
