import { createPrivateKey, X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { readCertificates } from '../../../../lib/base/runtime/certificate-files.js'
import { CertificateLoader } from '../../../../lib/base/runtime/node-certificates.js'
import type { CertificateFiles } from '../../../../lib/base/runtime/runtime.js'
import { until } from '../../../helpers/loopback-cluster.js'
import { SAVED_FORMS } from '../../../helpers/saved-forms.js'

const fixture = (name: string): string => readFileSync(`test/fixtures/certificates/${name}`, 'utf8')
const GOOD = { key: fixture('member.key'), cert: fixture('member.crt'), ca: fixture('authority.crt') }
const NAMES = ['key', 'cert', 'ca'] as const
const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))

function saved(t: ExecutionContext, save: (text: string) => string | Uint8Array = text => text): CertificateFiles {
  const folder = mkdtempSync(join(tmpdir(), 'certificates-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  for (const name of NAMES) writeFileSync(join(folder, name), save(GOOD[name]))
  return { key: join(folder, 'key'), cert: join(folder, 'cert'), ca: join(folder, 'ca') }
}

for (const [form, save] of Object.entries({
  ...SAVED_FORMS,
  'a byte order mark and a comment in Latin-1': (text: string) => Buffer.from(`\xef\xbb\xbf# café\n${text}`, 'latin1'),
  'escaped line ends': (text: string) => text.replaceAll('\n', '\\n'),
})) {
  test(`PEM files with ${form}`, t => t.deepEqual(readCertificates(saved(t, save)).pem, readCertificates(GOOD).pem))
}

const BAD: readonly (readonly [name: keyof CertificateFiles, content: string | Uint8Array, cause: string])[] = [
  ...NAMES.flatMap(name => [
    [name, '', 'empty'] as const,
    [name, GOOD[name] + GOOD[name].slice(0, 100), 'cut off'] as const,
    [name, GOOD[name].replace(/\n.*/, ''), 'damaged'] as const,
    [name, new X509Certificate(GOOD.cert).raw, 'DER'] as const,
  ]),
  ['ca', GOOD.key, 'no block'],
  ['key', fixture('stranger.key'), 'another key'],
  [
    'key',
    createPrivateKey(GOOD.key).export({ type: 'pkcs8', format: 'pem', cipher: 'aes-128-cbc', passphrase: 'word' }),
    'passphrase',
  ],
]

for (const [name, content, cause] of BAD) {
  test(`${name}, ${cause}: the error names the file`, t => {
    const files = saved(t)
    writeFileSync(files[name], content)
    const { message } = t.throws(() => readCertificates(files), { code: 'INVALID_OPTION' })
    t.regex(message.replace(files[name], 'FILE'), new RegExp(`FILE.*${cause}`))
  })
}

for (const [name, content, cause] of [
  ...BAD,
  ['ca', fixture('stranger-authority.crt'), 'another authority'] as const,
]) {
  test(`${name}, ${cause}: a renewal keeps the old certificates, and warns`, async t => {
    const files = saved(t)
    const loader = new CertificateLoader(files, {})
    writeFileSync(`${files[name]}.new`, content)
    renameSync(`${files[name]}.new`, files[name])
    t.deepEqual(loader.current().pem, readCertificates(GOOD).pem)
    await until(() => warnings.some(text => text.includes('the old ones stay') && text.includes(files[name])))
  })
}

test('a certificate that peers would refuse has a flaw', t => {
  const flawOf = (files: Partial<CertificateFiles>, year: string): string =>
    readCertificates({ ...GOOD, ...files }).flawAt(Date.parse(year)) ?? ''
  t.is(flawOf({}, '2030'), '')
  t.regex(flawOf({}, '2000'), /not valid before/)
  t.regex(flawOf({}, '2200'), /has expired/)
  t.regex(
    flawOf({ cert: fixture('server-only.crt'), ca: fixture('server-only.crt') }, '2030'),
    /both servers and clients/,
  )
})
