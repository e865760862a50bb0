import { inspect } from 'node:util'
import test from 'ava'
import { InvalidOptionError } from '../../../../lib/base/errors.js'
import { resolveSecurity, type SecurityOptions } from '../../../../lib/channel/security/security-options.js'
import { createChannel } from '../../../../lib/cluster/create.js'

const SECRET = 'correct horse battery'

const refused: readonly (readonly [string, SecurityOptions, RegExp])[] = [
  ['a short secret', { secret: 'hunter2' }, /Option secret must be text of at least 16 characters.*"7 characters"/],
  ['a variable that is not set', { secret: undefined }, /Option secret .*"undefined"/],
  ['an empty list', { secret: [] }, /Option secret /],
  ['a short secret in a list', { secret: [SECRET, 'hunter2'] }, /Option secret .*"7 characters"/],
  [
    'an unknown way with clear text',
    { secret: SECRET, plain: 'yes' as 'accept' },
    /Option plain must be 'refuse' or 'accept'/,
  ],
  ['clear text without a secret', { plain: 'accept' }, /Option plain must be left out/],
  [
    'certificates without an authority',
    { tls: { key: 'k', cert: 'c' } as never },
    /Option tls\.ca must be a file name/,
  ],
  ['an unknown name', { tls: { key: 'k', cert: 'c', ca: 'a', pfx: 'p' } as never }, /Option tls\.pfx must be one of/],
]

for (const [what, options, message] of refused) {
  test(`${what} is refused, and the error does not contain the secret`, t => {
    const error = t.throws(() => resolveSecurity(options, 'shop'), { instanceOf: InvalidOptionError, message })
    t.notRegex(inspect(error), /hunter2|correct horse/)
  })
}

test('without secret and certificates there is nothing to protect', t => {
  t.is(resolveSecurity({}, 'shop'), undefined)
})

test('the keys depend on the secret and on the group, and no log of them shows one', t => {
  const keysOf = (secret: string, group: string): readonly string[] =>
    resolveSecurity({ secret }, group)?.keys.flatMap(keys => [
      keys.id,
      keys.cookie(),
      keys.stream().toString('hex'),
      keys.datagram().toString('hex'),
    ]) ?? []
  const all = [keysOf(SECRET, 'shop'), keysOf(SECRET, 'blog'), keysOf(`${SECRET}!`, 'shop')].flat()
  t.is(new Set(all).size, 12)
  t.deepEqual(keysOf(SECRET, 'shop'), all.slice(0, 4))
  t.notRegex(inspect(resolveSecurity({ secret: SECRET }, 'shop'), { depth: 9, showHidden: true }), /correct horse/)
})

test('certificates that cannot be read are named with the option', t => {
  const tls = { key: 'missing.key', cert: 'missing.crt', ca: 'missing.crt' }
  t.throws(() => createChannel({ tls }), {
    instanceOf: InvalidOptionError,
    message: /^Option tls must be files .*missing\.key/,
  })
})
