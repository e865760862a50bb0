import type { createServer } from 'node:http'
import test from 'ava'
import { InvalidOptionError } from '../../../../lib/base/errors.js'
import { type AjpServerOptions, createAjpServer } from '../../../../lib/integrations/ajp/index.js'

const NEEDS_SECRET =
  'Option secret must be the secret that the web server sends (mod_jk: worker.<name>.secret), because whoever can connect could claim ' +
  'to be any user. On a loopback address, secret: false trusts every process of this host'

const cases: readonly (readonly [Partial<AjpServerOptions>, string])[] = [
  [{ port: -1 }, 'Option port must be a whole number from 0 to 65535; got -1'],
  [{ packetSize: 8_191 }, 'Option packetSize must be a whole number from 8192 to 65536; got 8191'],
  [{ packetSize: 65_537 }, 'Option packetSize must be a whole number from 8192 to 65536; got 65537'],
  [{ maxConnections: 0 }, 'Option maxConnections must be a whole number from 1 to 65536; got 0'],
  [{ idleTimeoutMs: -1 }, 'Option idleTimeoutMs must be a whole number from 0 to 86400000; got -1'],
  [{ secret: '' }, 'Option secret must be a text that is not empty, or false; got ""'],
  [{ host: 'a b' }, 'Option host must be an IP address or a host name; got "a b"'],
  [{}, `${NEEDS_SECRET}; got undefined`],
  [{ host: '127.0.0.1' }, `${NEEDS_SECRET}; got undefined`],
  [{ host: '0.0.0.0' }, `${NEEDS_SECRET}; got undefined`],
  [{ host: '0.0.0.0', secret: false }, `${NEEDS_SECRET}; got false`],
  [{ host: '::', secret: false }, `${NEEDS_SECRET}; got false`],
  [{ host: '127.0.0.1.x', secret: false }, `${NEEDS_SECRET}; got false`],
  [
    { allowedRequestAttributes: 'x' as unknown as RegExp },
    'Option allowedRequestAttributes must be a regular expression; got "x"',
  ],
]
for (const [options, message] of cases) {
  test(`refuses ${JSON.stringify(options)}`, async t => {
    await t.throwsAsync(
      createAjpServer(() => {}, options as AjpServerOptions),
      { instanceOf: InvalidOptionError, message },
    )
  })
}

test('refuses what is neither a server nor a handler', async t => {
  const target = {} as unknown as ReturnType<typeof createServer>
  await t.throwsAsync(createAjpServer(target, { secret: false }), {
    message: 'Option target must be an http.Server or a request handler; got an object',
  })
})

test('refuses a call without options, and a secret from a variable that is not set', async t => {
  for (const options of [undefined, { secret: undefined }])
    await t.throwsAsync(
      createAjpServer(() => {}, options as never),
      { message: `${NEEDS_SECRET}; got undefined` },
    )
})
