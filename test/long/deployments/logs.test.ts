import { Writable } from 'node:stream'
import { ConsoleLogger, Logger as NestLogger } from '@nestjs/common'
import test, { type ExecutionContext } from 'ava'
import fastify from 'fastify'
import sinon from 'sinon'
import winston from 'winston'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import { Log } from '../../../lib/base/log.js'
import { warn } from '../../../lib/base/warnings.js'
import { warnNotStored } from '../../../lib/http/requests/respond/refusal.js'
import { createChannel, type Logger, readSecrets, SessionInvalidError } from '../../../lib/index.js'
import { libraryCopy } from '../../helpers/library-copy.js'
import { VirtualClock } from '../../helpers/virtual-clock.js'
import { settled } from '../../simulation/counters.js'
import { Rollout, TOPOLOGIES } from '../../simulation/rollout.js'

/** The codes of the process warnings from now on. */
function processWarnings(t: ExecutionContext): string[] {
  const codes: string[] = []
  const stub = sinon.stub(process, 'emitWarning').callsFake((_text, options) => void codes.push(String(options?.code)))
  t.teardown(() => stub.restore())
  return codes
}

const QUOTED = '"a secret with literal quotes"'

/** A pino logger, and what it has written. */
function pino(): { logger: Logger; records: Record<string, unknown>[] } {
  const records: Record<string, unknown>[] = []
  return { logger: fastify({ logger: { stream: { write: line => records.push(JSON.parse(line)) } } }).log, records }
}

test.serial('a logger gets the warnings of the process in place of stderr, until it is out of use', async t => {
  const [warnings, { logger, records }] = [processWarnings(t), pino()]
  await createChannel({ logger, secret: QUOTED }).stop()
  warnNotStored(new SessionInvalidError('topsecretid'))
  t.like(records, [
    { level: 40, code: 'TRIBELINE_SECRET' },
    { code: 'TRIBELINE_SESSION_NOT_STORED', msg: 'A session is no longer valid' },
  ])
  t.deepEqual(warnings, [])
  createChannel({ secret: QUOTED })
  t.deepEqual([warnings, records.length], [['TRIBELINE_SECRET'], 2])
})

test.serial('a logger that throws does not hide a warning, and what is no logger is refused', async t => {
  const warnings = processWarnings(t)
  const fail = sinon.stub().throws()
  await createChannel({ logger: { info: fail, warn: fail, error: fail }, secret: false }).stop()
  warn('TRIBELINE_DISK', 'full')
  t.deepEqual(warnings, ['TRIBELINE_DISK'])
  for (const logger of [null, true, fail, { warn: fail }])
    t.throws(() => createChannel({ logger: logger as never }), { message: /logger must be an object with info/ })
})

test.serial('winston and its children get the message and the fields', async t => {
  const records: unknown[] = []
  const stream = new Writable({
    write(line, _encoding, done) {
      records.push(JSON.parse(String(line)))
      done()
    },
  })
  const parent = winston.createLogger({ transports: new winston.transports.Stream({ stream }) })
  for (const logger of [parent, parent.child({ part: 'sessions' })]) {
    await createChannel({ logger, secret: false }).stop()
    for (const level of ['info', 'warn', 'error'] as const) {
      Log.ofProcess?.write(level, 'CODE', 'fe80::1%docker0 is gone', { peers: 2 })
      t.like(records.pop(), { level, code: 'CODE', message: 'fe80::1%docker0 is gone', peers: 2 })
    }
  }
})

test.serial('the Logger of NestJS prints one line for each record, with its context', async t => {
  NestLogger.overrideLogger(new ConsoleLogger({ colors: false }))
  await createChannel({ logger: new NestLogger('sessions'), secret: false }).stop()
  const lines: string[] = []
  const stubs = [process.stdout, process.stderr].map(stream =>
    sinon.stub(stream, 'write').callsFake(line => lines.push(String(line)) > 0),
  )
  for (const level of ['info', 'warn', 'error'] as const) Log.ofProcess?.write(level, 'CODE', 'text', { peers: 2 })
  for (const stub of stubs) stub.restore()
  t.deepEqual(
    lines.map(line => /\w+ \[sessions.*/.exec(line)?.[0]),
    ['LOG', 'WARN', 'ERROR'].map(level => `${level} [sessions] text {"code":"CODE","peers":2}`),
  )
})

test.serial('a logger gets the warnings of another copy of the library', async t => {
  const { logger, records } = pino()
  await createChannel({ logger, secret: false }).stop()
  libraryCopy<{ warn: typeof warn }>('base/warnings.js').warn('TRIBELINE_DISK', 'full')
  t.like(records, [{ code: 'TRIBELINE_DISK' }])
})

test.serial('repeats of a record are limited, and counted', t => {
  const [clock, { logger, records }] = [new VirtualClock(), pino()]
  const log = Log.open(logger, clock)!
  log.end()
  for (let n = 0; n < 100; n++) log.write('warn', 'A', 'again')
  log.write('warn', 'A', 'another')
  clock.advance(60_000)
  log.write('warn', 'A', 'again')
  t.like(records.slice(4), [{ msg: 'again', suppressed: undefined }, { msg: 'another' }, { suppressed: 95 }])
})

test.serial('a secret with shell syntax gets a warning that does not show it', async t => {
  const list = 'T2xkU2VjcmV0T2ZUaGVTaG9w,RnJlc2hTZWNyZXRPZlRoZVNo'
  const variable = (name: string): string => `\${${name}}`
  const cases: [string | string[], string[]][] = [
    [readSecrets(list), []],
    ['"a generated pa$(w0rd)x', []],
    [readSecrets(`"${list}"`), ['quotes']],
    [readSecrets(`'${list}',the next secret in the list`), ['quotes']],
    [readSecrets(`$(cat /run/RnJlc2h),${list}`), ['unexpanded']],
    [[variable('SECRET:-RnJlc2h'), list], ['unexpanded']],
    [readSecrets(`${variable('CLUSTER_SECRET')},${list}`), ['unexpanded']],
  ]
  for (const [secret, expected] of cases) {
    const { logger, records } = pino()
    await createChannel({ secret, logger }).stop()
    t.deepEqual(
      records.map(({ msg }) => /quotes|unexpanded/.exec(String(msg))?.[0]),
      expected,
      String(secret),
    )
    t.notRegex(JSON.stringify(records), /RnJlc2h/)
  }
})

for (const topology of TOPOLOGIES) {
  test.serial(`${topology}: a rolling update is logged, without a warning or a session id`, async t => {
    const { logger, records } = pino()
    const group = new Rollout(topology)
    group.listed = ['old']
    group.options = { logger, group: 'shop' }
    await group.withUsers('old')
    records.length = 0
    await group.sim.started('new1')
    await group.stop('old')
    const codesOf = (name: string): string =>
      [...new Set(records.flatMap(({ member, code }) => (member === name ? code : [])))]
        .join(' ')
        .replaceAll('TRIBELINE_', '')
    t.is(codesOf('new1'), 'MEMBER_JOINED TRANSFER_STARTED TRANSFER_FINISHED READY MEMBER_LEFT')
    t.is(codesOf('old'), 'MEMBER_JOINED DRAIN_STARTED LEFT DRAIN_FINISHED')
    t.like(records.at(-1), { group: 'shop', undelivered: 0 })
    t.true(records.every(({ level }) => level === 30))
    t.notRegex(JSON.stringify(records), /user \d/)
  })

  test.serial(`${topology}: without a logger, the survivor warns of each death and of what is lost`, async t => {
    const group = new Rollout(topology)
    group.options = { logger: undefined }
    await group.withUsers('old', 'old2', 'old3')
    if (topology === 'session servers') await group.stop('web')
    const warnings = processWarnings(t)
    for (const name of ['old2', 'old3']) group.sim.crash(name)
    await group.sim.run(10_000)
    t.is(
      warnings.sort().join(' ').replaceAll('TRIBELINE_', ''),
      `${topology === 'delta' ? '' : 'DATA_LOST '}LAST_PEER_LOST MEMBER_DIED MEMBER_DIED`,
    )
  })

  test.serial(`${topology}: a loss is logged if the only donor dies during the transfer`, async t => {
    for (const olds of [['old'], ['old', 'old2']]) {
      const group = new Rollout(topology)
      await group.withUsers(...olds)
      group.sim.start('new1')
      await group.sim.runUntil(() => group.codes('new1').includes('TRANSFER_STARTED'), { within: 1_000 })
      group.sim.crash('old')
      await group.untilReady(['new1'], 15_000)
      t.deepEqual(group.codes('new1', 'error'), olds.length === 1 ? ['DATA_LOST'] : [])
    }
  })
}

test.serial('a member that is not ready shows that in its status and metrics', async t => {
  const group = new Rollout('delta')
  group.faults = { dns: 'ESERVFAIL' }
  const admin = AdminService.of((await group.sim.started('new1'))[0]!)
  const { problems } = await settled(group.sim, admin.report())
  t.regex(problems.join(), /new1 is not ready, because a DNS lookup fails \(shop:4000\)\. Repair the DNS/)
  let text = ''
  const scrape = metricsText(admin).then(metrics => (text = metrics.text))
  // It imports prom-client, which takes real time.
  while (text === '') await Promise.race([scrape, group.sim.run(100).then(() => new Promise(setImmediate))])
  t.regex(text, /^tribeline_ready\{member="new1"\} 0$/m)
})
