// A request that changes nothing skips its commit and the planning of its cookies. These tests compare that with doing both.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { createServer, type Server } from 'node:http'
import { promisify } from 'node:util'
import test from 'ava'
import express, { type Request, type RequestHandler } from 'express'
import * as fc from 'fast-check'
import sinon from 'sinon'
import dropIn from '../../../lib/http/express-session.js'
import { clusterSession, SessionHttpStats, sessionOf } from '../../../lib/http/index.js'
import { SessionExchange } from '../../../lib/http/requests/session-exchange.js'
import { SessionGate } from '../../../lib/http/requests/session-gate.js'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { DeltaManager } from '../../../lib/sessions/session/delta-manager.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { BROWSER } from '../../helpers/http-client.js'
import { sampleOf, seeds } from '../../helpers/seed.js'
import { type RawResponse, send } from '../../simulation/http/memory-http.js'

const MEMBERS = ['a', 'b', 'c']
const CLIENTS = 12
const SECRETS = ['the first secret of this simulated site', 'the second secret of this simulated site']
const EVENTS = ['created', 'changed', 'idChanged', 'destroyed', 'shortfall', 'discarded'] as const
const TRACES = ['load', 'commit'].flatMap(name =>
  ['start', 'end', 'asyncEnd', 'error'].map(phase => `tracing:tribeline.session.${name}:${phase}`),
)
const PATHS = ['read', 'read', 'read', 'read', 'write', 'write', 'login', 'login', 'logout', 'poll', 'save', 'stream']
const RARE_PATHS = [
  'nothing',
  'slow',
  'reload',
  'new-id',
  'long-cookie',
  'unreadable-user',
  'push',
  'push',
  'delete',
  'no-touch',
  'unset',
  'explicit-login',
]

const seldom = fc.constantFrom(false, false, false, true)
const setUps = fc.record({
  seed: fc.nat(),
  routing: fc.constantFrom('cookie', 'cookie', 'cookie', 'suffix', 'jvmRoute'),
  maxAge: fc.constantFrom(undefined, 15_000),
  detect: fc.constantFrom('modified', 'modified', 'modified', 'set', 'get'),
  isRolling: seldom,
  savesEmpty: seldom,
  isBackup: seldom,
  hasSignOn: seldom,
  /** Member `c` signs with the other secret, as during a rotation. */
  rotates: seldom,
})
type SetUp = ValueOf<typeof setUps>
type Api = 'middleware' | 'drop-in'
type ValueOf<A> = A extends fc.Arbitrary<infer Value> ? Value : never

const USUAL: SetUp = {
  seed: 1,
  routing: 'cookie',
  detect: 'modified',
  maxAge: 15_000,
  ...{ isRolling: false, savesEmpty: false, isBackup: false, hasSignOn: false, rotates: false },
}

const clients = fc.nat(2)
const steps = fc.oneof(
  {
    weight: 24,
    arbitrary: fc.record({
      client: clients,
      member: fc.constantFrom('a', ...MEMBERS),
      path: fc.constantFrom(...PATHS, ...PATHS, ...RARE_PATHS),
      /** 0: the next request overlaps this one. */
      thenMs: fc.constantFrom(0, 50, 50, 50, 50, 50, 2_500, 6_000),
    }),
  },
  { weight: 2, arbitrary: fc.record({ client: clients, damage: fc.constantFrom('route', 'seen') }) },
  { weight: 2, arbitrary: fc.record({ incident: fc.constantFrom('partition', 'heal', 'pause', 'round robin') }) },
)
type Step = ValueOf<typeof steps>

let isUserUnreadable = false

function middlewareOf(
  api: Api,
  cluster: Cluster,
  setUp: SetUp,
  stats: SessionHttpStats,
  log: unknown[],
): RequestHandler {
  const options = {
    cluster,
    stats,
    secret: setUp.rotates && cluster.name === 'c' ? SECRETS.toReversed() : SECRETS,
    routing: setUp.routing,
    detect: setUp.detect,
    rolling: setUp.isRolling,
    saveUninitialized: setUp.savesEmpty,
    signOn: setUp.hasSignOn,
    cookie: setUp.maxAge === undefined ? {} : { maxAge: setUp.maxAge },
    passive: /^\/poll/,
    principalOf: ({ user }: Record<string, unknown>) => {
      if (isUserUnreadable) throw new Error('The user is unreadable')
      return user as string | undefined
    },
    onError: (error: unknown) => log.push(['error', String(error)]),
    onMoved: (move: object) => log.push(['moved', move]),
  }
  return (api === 'middleware' ? clusterSession(options) : dropIn(options)) as RequestHandler
}

function siteOf(api: Api, sessions: RequestHandler, later: (run: () => void) => void): Server {
  const isDropIn = api === 'drop-in'
  const data = (req: Request): Record<string, unknown> => (isDropIn ? req.session : sessionOf(req)) as never
  const call = (req: Request, method: string): Promise<unknown> =>
    promisify(data(req)[method] as () => void).call(data(req))
  const page = (req: Request): string => `${data(req)['user']} ${data(req)['count']} ${data(req)['cart']}`
  const actions: Record<string, (req: Request) => unknown> = {
    write: req => (data(req)['count'] = Number(data(req)['count'] ?? 0) + 1),
    login: req => call(req, 'regenerate').then(() => (data(req)['user'] = 'ann')),
    push: req => ((data(req)['cart'] ??= []) as number[]).push(1),
    delete: req => delete data(req)['count'],
    'no-touch': req => isDropIn && (data(req)['touch'] = () => {}),
    'explicit-login': req => sessionOf(req)?.login('bob'),
    save: req => call(req, 'save'),
    reload: req => call(req, 'reload').catch(() => {}),
    'new-id': req => sessionOf(req)?.changeId(),
    'long-cookie': req => Object.assign(data(req)['cookie'] as object, { maxAge: 90_000 }),
    slow: req => new Promise<void>(resolve => page(req) && later(resolve)),
  }
  const app = express().set('env', 'test').set('etag', false).use(sessions)
  app.get('/nothing', (_req, res) => res.send('nothing'))
  app.get('/logout', async (req, res) => res.send(await call(req, 'destroy').then(() => 'out')))
  app.get('/unset', (req, res) => {
    Object.assign(req, { session: null })
    res.send('unset')
  })
  app.get('/stream', (req, res) => {
    res.write(page(req))
    later(() => res.end())
  })
  app.get('/:action', async (req, res) => {
    await actions[req.params.action]?.(req)
    isUserUnreadable = req.params.action === 'unreadable-user'
    res.send(page(req))
    isUserUnreadable = false
  })
  return createServer(app)
}

/** Runs the steps, and returns everything that clients, the application and operators can see. */
async function observed(api: Api, setUp: SetUp, all: readonly Step[]): Promise<unknown[]> {
  const log: unknown[] = []
  const group = new SimCluster({
    seed: setUp.seed,
    async launch({ name, runtime }) {
      const sessions = { manager: setUp.isBackup ? 'backup' : 'delta', maxInactiveInterval: 20 } as const
      const cluster = await createCluster({ name, runtime, sessions })
      for (const event of EVENTS) cluster.sessions.on(event, ({ id }) => log.push([name, event, id]))
      const stats = new SessionHttpStats()
      const later = (run: () => void): unknown => runtime.clock.setTimer(30, run)
      return { cluster, stats, server: siteOf(api, middlewareOf(api, cluster, setUp, stats, log), later) }
    },
  })
  const jars = Array.from({ length: CLIENTS }, () => new Map<string, string>())
  const request = (client: number, member: string, path: string): void => {
    const jar = jars[client] as Map<string, string>
    const cookie = [...jar].map(pair => pair.join('=')).join('; ')
    const receive = sinon.fake(({ status, body, cookies = [] }: RawResponse) => {
      if (receive.callCount > 1) return
      // `Expires` is the only value that depends on the real clock.
      log.push([client, member, path, status, body, cookies.map(one => one.replace(/Expires=[^;]*/, ''))])
      for (const [, name = '', value] of cookies.map(one => /^([^=]+)=([^;]*)/.exec(one) ?? []))
        if (value) jar.set(name, value)
        else jar.delete(name)
    })
    const headers = { ...(client !== 2 && BROWSER), ...(cookie !== '' && { cookie }) }
    group.member(member).runtime.process.enter(() => send(group.node(member).server, `/${path}`, headers, receive))
  }
  const incidents = {
    partition: () => group.partition(['a', 'b'], ['c']),
    heal: () => group.heal(),
    async pause() {
      group.pause('b')
      await group.run(3_000)
      group.resume('b')
    },
    /** Long enough for the members to notice that the balancer ignores routes. */
    async 'round robin'() {
      for (let round = 0; round < 30; round++) {
        const member = MEMBERS[round % MEMBERS.length] as string
        for (let client = 0; client < CLIENTS; client++) request(client, member, round === 0 ? 'write' : 'read')
        await group.run(800)
      }
    },
  }
  const listeners = TRACES.map(name => [name, () => void log.push(name)] as const)
  for (const [name, listener] of listeners) subscribe(name, listener)
  await group.started(...MEMBERS)
  for (const step of all) {
    if ('incident' in step) await incidents[step.incident]()
    else if ('path' in step) request(step.client, step.member, step.path)
    else if (step.damage === 'route') jars[step.client]?.delete('tribeline_route')
    else jars[step.client]?.set('tribeline_seen.3', 'malformed')
    await group.run('thenMs' in step ? step.thenMs : 50)
  }
  await group.run(2_000)
  for (const [name, listener] of listeners) unsubscribe(name, listener)
  for (const name of MEMBERS) {
    const { cluster, stats } = group.node(name)
    for (const one of cluster.sessions)
      log.push([one.id, one.principal, [...one.entries()], one.idleMs, one.maxInactiveInterval])
    log.push({ ...stats, waitMs: 0 }, cluster.sessions.stats())
  }
  return log
}

for (const api of sampleOf(['middleware', 'drop-in'] as const)) {
  test.serial(
    `skipping the commit and the plan changes no response, cookie, stored session, expiry, event or trace: ${api}`,
    async t => {
      const skips = [
        sinon.stub(DeltaManager.prototype, 'maySkipCommit'),
        sinon.stub(SessionGate.prototype, 'keepsCookies'),
      ]
      // A real timer calls it, so it would touch sessions at random moments of the simulation.
      const keepAlive = sinon.stub(SessionExchange.prototype, 'keepAlive').returns(false)
      t.teardown(() => {
        for (const stub of [...skips, keepAlive]) stub.restore()
      })
      const taken = new Set<unknown>()
      const isSame = async (setUp: SetUp, all: Step[]): Promise<void> => {
        for (const skip of skips) skip.returns(false)
        const plain = await observed(api, setUp, all)
        for (const skip of skips) {
          skip.reset()
          skip.callThrough()
        }
        t.deepEqual(await observed(api, setUp, all), plain)
        for (const skip of skips) if (skip.returned(true)) taken.add(skip)
      }
      const stepLists = fc.array(steps, { minLength: 40, maxLength: 60 })
      await fc.assert(fc.property(setUps, stepLists, isSame), {
        examples: [[USUAL, [{ incident: 'round robin' }, ...(await fc.sample(steps, { numRuns: 100 }))]]],
        numRuns: 1 + seeds(8).length,
        endOnFailure: true,
      })
      t.is(taken.size, skips.length)
    },
  )
}
