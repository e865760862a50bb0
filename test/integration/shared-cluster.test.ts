import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import test from 'ava'
import sinon from 'sinon'
import { AdminService } from '../../lib/admin/admin-service.js'
import * as baseErrors from '../../lib/base/errors.js'
import { SendError } from '../../lib/channel/send-error.js'
import { readyHandler } from '../../lib/http/service/readiness.js'
import { Cluster, type ClusterOptions, dispatch, Session, sharedCluster } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { sessionBehind } from '../../lib/sessions/session/session.js'
import { Browser } from '../conformance/adapter-suite.js'
import { cartAt, frontEnds } from '../conformance/front-ends.js'
import { libraryCopy } from '../helpers/library-copy.js'
import { patientRuntime } from '../helpers/patient-runtime.js'

const other = libraryCopy()
const NOW = { graceMs: 0 }

function alone(port = 0): ClusterOptions {
  return {
    group: randomUUID(),
    membership: { service: 'static', members: [] },
    receiver: { address: '127.0.0.1', port, autoBind: 1 },
    replication: { joinTimeoutMs: 0 },
  }
}

test.serial('a build of Next.js neither reads the options nor joins', async t => {
  process.env['NEXT_PHASE'] = 'phase-production-build'
  t.teardown(() => void delete process.env['NEXT_PHASE'])
  await t.throwsAsync(
    sharedCluster(() => t.fail()),
    { code: 'INVALID_STATE', message: /next build/ },
  )
})

test.serial('a store does not try to start during a build of Next.js', t => {
  process.env['NEXT_PHASE'] = 'phase-production-build'
  t.teardown(() => void delete process.env['NEXT_PHASE'])
  const cluster = sinon.stub().rejects()
  readyHandler(cluster)
  new KeyvTribeline({ cluster })
  t.false(cluster.called)
})

test.serial('changed options cause one warning, and new functions none', async t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const options = alone()
  const load = (maxInactiveInterval: number): Promise<Cluster> =>
    sharedCluster({ ...options, interceptors: [dispatch()], sessions: { maxInactiveInterval } })()
  const cluster = await load(60)
  t.teardown(() => cluster.leave())
  warn.resetHistory()
  for (const [seconds, warnings] of [
    [60, 0],
    [90, 1],
    [90, 1],
  ] as const) {
    t.is(await load(seconds), cluster)
    t.is(warn.callCount, warnings)
  }
})

test('all copies share one member for each group, which is not replaced after it has left', async t => {
  const options = alone()
  const [one, same, apart] = await Promise.all([
    sharedCluster(options)(),
    other.sharedCluster(async () => options)(),
    sharedCluster(alone)(),
  ])
  t.teardown(() => apart.leave())
  t.is(same, one)
  t.like(await other.sharedCluster(options).drain(NOW), { undelivered: 0 })
  t.deepEqual([one.state, apart.state], ['left', 'ready'])
  t.is(await sharedCluster(options)(), one)
})

test('after a failure of the options or of the join, the next call tries again', async t => {
  const occupant = createServer().listen(0, '127.0.0.1')
  t.teardown(() => void occupant.close())
  await once(occupant, 'listening')
  const read = sinon.stub().returns({ ...alone(), group: 'again' })
  read.onCall(0).throws(new Error('no secret'))
  read.onCall(1).returns({ ...alone((occupant.address() as AddressInfo).port), group: 'again' })
  const getCluster = sharedCluster(read)
  t.teardown(async () => void (await getCluster.drain(NOW)))
  await t.throwsAsync(getCluster, { message: 'no secret' })
  await t.throwsAsync(getCluster, { code: 'LISTEN_FAILED' })
  t.is(await getCluster(), await getCluster())
  t.is(read.callCount, 3)
})

test('a drain waits for a join that is under way, and prevents a later one', async t => {
  const [early, late] = [sharedCluster(alone()), sharedCluster(alone())]
  await t.throwsAsync(early.drain({ graceMs: -1 }), { code: 'INVALID_OPTION' })
  const [cluster] = await Promise.all([early(), early.drain(NOW)])
  t.is(cluster.state, 'left')
  t.is(await late.drain(), undefined)
  await t.throwsAsync(late, { code: 'SESSION_UNAVAILABLE' })
})

test('instanceof tells the errors of another copy apart', t => {
  const errors = { ...baseErrors, SendError }
  const names = Object.keys(errors).sort() as (keyof typeof errors)[]
  for (const name of names) {
    const error = Object.create(other[name].prototype)
    t.deepEqual(
      new Set(names.filter(each => error instanceof Reflect.get(errors, each))),
      new Set([name, 'TribelineError']),
    )
  }
  class Own extends errors.SendError {}
  t.true(new Own([]) instanceof Own && new Own([]) instanceof other.SendError)
  t.false(new errors.SendError([]) instanceof Own)
  t.false([null, 'text', new Error(), Object.create(null)].some(value => value instanceof errors.TribelineError))
})

test('administration and sessions work with a cluster of another copy', async t => {
  const cluster = await other.createCluster(alone())
  t.teardown(() => cluster.leave())
  const session = cluster.sessions.create()
  t.true(cluster instanceof Cluster && session instanceof Session)
  t.is((await AdminService.of(cluster).report()).members.length, 1)
  t.is(sessionBehind(new Proxy(session, { get: (target, name) => Reflect.get(target, name) })), session)
  session.principal = 'ann'
  session.isPrincipalHidden = true
  t.falsy(session.principal)
})

for (const frontEnd of frontEnds) {
  test(`${frontEnd.name} works with a cluster of another copy`, async t => {
    const cluster = await other.createCluster({ ...alone(), runtime: patientRuntime() })
    t.teardown(() => cluster.leave())
    const port = await frontEnd.serve(t, cluster)
    const browser = new Browser(port)
    const carts: string[] = []
    for (const path of ['/?cart=tea', '/', '/logout', '/', '/?cart=rum']) carts.push(await cartAt(browser, port, path))
    await cluster.leave()
    t.deepEqual([...carts, await cartAt(browser, port)], ['tea', 'tea', 'none', 'none', 'rum', '503'])
  })
}
