import test, { type ExecutionContext } from 'ava'
import type { InvalidOptionError } from '../../../lib/base/errors.js'
import { createNodeRuntime } from '../../../lib/base/runtime/node-runtime.js'
import { createCommandChannel } from '../../../lib/cluster/create.js'
import { missingChoices } from '../../../lib/cluster/required-choices.js'
import { readyResponse } from '../../../lib/http/fetch.js'
import { readyHandler } from '../../../lib/http/index.js'
import { createChannel, createCluster, sharedCluster } from '../../../lib/index.js'
import { serveWith } from '../../conformance/drop-in.js'
import { httpGet } from '../../helpers/http-client.js'
import { runHere } from '../../integration/cli-helpers.js'

const secret = 'a secret that only this test knows'
const COMMAND = '$(openssl rand -base64 32)'

function setEnvironment(t: ExecutionContext, NODE_ENV: string): void {
  const { env } = process
  const { CLUSTER_SECRET, ...others } = env
  process.env = { ...others, NODE_ENV }
  t.teardown(() => void (process.env = env))
}

const refusal = (t: ExecutionContext, options: object): Promise<InvalidOptionError> =>
  t.throwsAsync<never>(createCluster(options), { code: 'INVALID_OPTION' })

test.serial('outside production, only the secret is required', t => {
  setEnvironment(t, 'staging')
  for (const [options, missing] of [
    [{}, 'secret'],
    [{ mode: 'client' }, 'secret'],
    [{ sessions: { home: {} } }, 'secret'],
    [{ receiver: { address: '0.0.0.0' } }, 'secret'],
    [{ membership: { bind: '127.0.0.1' } }, 'secret'],
    [{ secret }, ''],
    [{ secret: false }, ''],
    [{ tls: {} }, ''],
    [{ mode: 'standalone' }, ''],
    [{ runtime: {} }, ''],
    ...['127.0.0.1', '::1', 'localhost'].map(address => [{ receiver: { address } }, '']),
  ] as [object, string][])
    t.is(missingChoices(options).join(), missing, JSON.stringify(options))
})

test.serial('in production, a process must name the discovery and storage that it needs', t => {
  setEnvironment(t, 'production')
  const [membership, persist] = [{ dns: 'shop:4000' }, false]
  for (const [options, missing] of [
    [{}, 'membership,persist'],
    [{ receiver: { address: '127.0.0.1' } }, 'membership,persist'],
    [{ mode: 'client' }, 'membership'],
    [{ sessions: { manager: 'backup', weight: 0 } }, 'membership'],
    [{ mode: 'standalone' }, ''],
    [{ sessions: { home: {} } }, ''],
    ...[
      { members: 'a:1', dns: undefined },
      { service: 'multicast', dns: '' },
      { service: 'static' },
      { service: 'static', members: [] },
    ].map(membership => [{ membership, persist }, '']),
    ...[undefined, '', ' , ', [''], [undefined]].flatMap(unset =>
      [{ dns: unset }, { service: 'static', members: unset }, { service: unset && undefined, port: 1 }]
        .filter(one => one.service !== '')
        .map(membership => [{ membership, persist }, 'membership']),
    ),
    ...[false, 'folder', { path: 'folder' }].map(persist => [{ membership, persist }, '']),
    ...[undefined, '', { path: undefined }, { path: '' }].map(persist => [{ membership, persist }, 'persist']),
    [{ membership, sessions: { storage: {} } }, ''],
  ] as [object, string][])
    t.is(missingChoices({ secret, ...options }).join(), missing, JSON.stringify(options))
  t.throws(() => createChannel({ secret }), { message: /^Missing options: membership\n/ })
  t.notThrows(() => createChannel({ secret, membership }))
  t.notThrows(() => createCommandChannel({}))
})

test.serial('one error names all missing options, and each line that it offers is accepted', async t => {
  setEnvironment(t, 'production')
  for (const given of [{}, { secret: undefined }, { sessions: { manager: 'backup' } }]) {
    const { message, option } = await refusal(t, given)
    t.is(option, 'secret')
    t.regex(message, /^Missing options: secret, membership, persist\n/)
    t.is(message.includes('diskStorage'), 'sessions' in given)
    const lines = message.split('\n').filter(line => line.startsWith('  '))
    t.is(lines.length, 9)
    for (const line of lines) {
      const pasted = new Function('readSecrets', 'diskStorage', `return {\n${line}\n}`)(() => [secret], Object)
      t.is(missingChoices(pasted).length, 2, line)
    }
  }
  t.regex(
    (await refusal(t, { membership: { dsn: 'shop:4000' } })).message,
    /membership\.dsn must be one of the known names/,
  )
})

test.serial('tribeline server offers flags for what is missing', async t => {
  setEnvironment(t, 'production')
  for (const [flags, missing] of [
    ['', 'secret, membership, persist'],
    ['--no-secret --no-disk', 'membership'],
    ['--address 127.0.0.1 --multicast 228.0.0.4:45564', 'persist'],
    ['--no-disk --dns shop:4000', 'secret'],
  ] as const) {
    const { code, terminal } = await runHere(['server', ...(flags.match(/\S+/g) ?? [])], createNodeRuntime())
    t.is(code, 2)
    t.regex(terminal.warned.join(), new RegExp(`^Missing options: ${missing}\\n.*\\n  --`))
  }
})

test.serial('with a lazy cluster, the readiness check names the option, and the log gives the error', async t => {
  setEnvironment(t, 'production')
  const records: string[] = []
  const note = (_: object, message: string): void => void records.push(message)
  const cluster = sharedCluster({
    group: 'refused',
    secret,
    persist: false,
    logger: { info: note, warn: note, error: note },
  })
  // The logger gets the warnings of the process until another member is created.
  t.teardown(() => void createChannel({ secret, membership: { service: 'multicast' } }))
  const port = await serveWith(t, readyHandler(cluster), () => {})
  const [first, second] = [await httpGet(port, '/', {}), await readyResponse(cluster)]
  t.deepEqual([first.status, second.status], [503, 503])
  for (const { reason, remedy } of [JSON.parse(first.text), await second.json()]) {
    t.is(reason, 'invalid option')
    t.regex(remedy, /^Correct the option membership\./)
  }
  t.regex(records.join(), /the start failed: Missing options: membership/)
})

test('an unexpanded command is no secret, except beside a real one and for commands', async t => {
  for (const one of [
    COMMAND,
    `"${COMMAND}"\n`,
    [COMMAND],
    `\${CLUSTER_SECRET_VALUE}`,
    Buffer.from(`# Ours\n${COMMAND}\n`),
  ])
    t.is((await refusal(t, { secret: one, mode: 'standalone' })).option, 'secret')
  t.notThrows(() => createChannel({ secret: [COMMAND, secret] }))
  t.notThrows(() => createCommandChannel({ secret: COMMAND }))
})
