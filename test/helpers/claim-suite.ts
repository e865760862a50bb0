import test, { type ExecutionContext } from 'ava'
import { AdminService } from '../../lib/admin/index.js'
import { type Cluster, type ClusterOptions, createCluster, type SessionsOptions } from '../../lib/index.js'
import type { Gate } from './gate.js'
import { until } from './loopback-cluster.js'

/** An empty database, which the members reach with the fewest permissions that the manual allows. */
export interface ClaimSite {
  readonly gate: Gate
  home(options?: object): NonNullable<SessionsOptions['home']>
  /** Runs a command as the administrator. */
  run(command: string): Promise<unknown>
}

/** Starts a member that finds no other. */
export async function memberOf(
  t: ExecutionContext,
  group: string,
  sessions: SessionsOptions,
  more?: ClusterOptions,
): Promise<Cluster> {
  const cluster = await createCluster({
    name: group,
    group,
    membership: { service: 'static', members: [] },
    receiver: { address: '127.0.0.1', port: 0 },
    replication: { joinTimeoutMs: 0 },
    sessions,
    ...more,
  })
  t.teardown(() => cluster.leave())
  return cluster
}

/** The rules for the default of the `option`, which is `value`. */
export function claimSuite(option: string, value: string, siteOf: (t: ExecutionContext) => Promise<ClaimSite>): void {
  const refusal = { code: 'INVALID_OPTION', message: new RegExp(`group shop already .* set ${option}: '${value}'`) }

  test.serial(`a second group is refused the default ${option}, even after the first has stopped`, async t => {
    const { home } = await siteOf(t)
    const shops = await Promise.all([1, 2].map(() => memberOf(t, 'shop', { home: home() })))
    const { sessions, users } = shops[0]!
    const session = sessions.create({ deferred: true })
    await users.login(session, '1')
    t.deepEqual([...(await sessions.scan(''))], [session.id])
    await t.throwsAsync(memberOf(t, 'blog', { home: home() }), refusal)
    await Promise.all(shops.map(shop => shop.leave()))
    await t.throwsAsync(memberOf(t, 'blog', { home: home({ [option]: undefined }) }), refusal)
    const explicit = await memberOf(t, 'blog', { home: home({ [option]: value }) })
    t.is((await explicit.users.listSessions('1')).sessions.length, 1)
    t.is((await memberOf(t, 'shop', { home: home() })).stats().database?.problem, undefined)
  })

  test.serial('of groups that start together, one gets the default', async t => {
    const { home } = await siteOf(t)
    const results = await Promise.allSettled(['a', 'b', 'c'].map(group => memberOf(t, group, { home: home() })))
    t.is(results.filter(({ status }) => status === 'fulfilled').length, 1)
  })

  test.serial('a standalone member claims the default, and is refused that of another group', async t => {
    const { home } = await siteOf(t)
    const standalone = (group: string, options?: object): Promise<Cluster> =>
      memberOf(t, group, { home: home(options) }, { mode: 'standalone' })
    const { sessions, users } = await standalone('shop')
    await users.login(sessions.create({ deferred: true }), '1')
    await t.throwsAsync(standalone('blog'), refusal)
    await t.throwsAsync(memberOf(t, 'blog', { home: home() }), refusal)
    const unnamed = createCluster({ mode: 'standalone', sessions: { home: home() } })
    await t.throwsAsync(unnamed, { message: /set group: 'shop'/ })
    for (const other of [await standalone('shop'), await standalone('blog', { [option]: value })])
      t.is((await other.users.listSessions('1')).sessions.length, 1)
  })

  test.serial(`clients and an explicit ${option} neither claim nor are refused`, async t => {
    const { home } = await siteOf(t)
    const others = () =>
      Promise.all([
        memberOf(t, 'script', { home: home() }, { mode: 'client' }),
        memberOf(t, 'alone', { home: home({ [option]: value }) }, { mode: 'standalone' }),
        memberOf(t, 'explicit', { home: home({ [option]: value }) }),
      ])
    await others()
    await memberOf(t, 'shop', { home: home() })
    await t.notThrowsAsync(others)
  })

  test.serial('the command in the error gives the default to a renamed group, while the old members run', async t => {
    const { home, run, gate } = await siteOf(t)
    const old = await memberOf(t, 'shop', { home: home() })
    const { message } = await t.throwsAsync(memberOf(t, 'store', { home: home() }), refusal)
    await run(/run: (.*)\)/.exec(message)?.[1] ?? '')
    gate.shut()
    await until(() => old.stats().database?.problem !== undefined)
    gate.open()
    await until(() => old.stats().database?.problem === undefined, 15_000)
    await memberOf(t, 'store', { home: home() })
    await t.throwsAsync(memberOf(t, 'shop', { home: home() }), { message: /group store already/ })
  })

  for (const fault of ['is down', 'hangs'] as const) {
    test.serial(`a database that ${fault} delays no start, and a later conflict is only reported`, async t => {
      const { home, gate } = await siteOf(t)
      await (await memberOf(t, 'shop', { home: home() })).leave()
      const warnings: string[] = []
      const note = ({ message }: Error): number => warnings.push(message)
      process.on('warning', note)
      t.teardown(() => void process.off('warning', note))
      if (fault === 'hangs') gate.delayMs = 6_000
      else gate.shut()
      const timed = async (options?: object): Promise<[Cluster, number]> => [
        await memberOf(t, 'blog', { home: home(options) }),
        performance.now(),
      ]
      const [[blog, readyMs], [, controlMs]] = await Promise.all([timed(), timed({ [option]: value })])
      t.true(readyMs < controlMs + 500)
      gate.shut()
      gate.delayMs = 0
      gate.open()
      await until(() => warnings.some(text => refusal.message.test(text)), 20_000)
      await until(() => blog.stats().database?.problem === undefined, 15_000)
      t.regex((await AdminService.of(blog).report()).problems.join(), refusal.message)
      t.is(blog.state, 'ready')
      t.like(await blog.users.login(blog.sessions.create({ deferred: true }), '1'), { outcome: 'met' })
    })
  }
}
