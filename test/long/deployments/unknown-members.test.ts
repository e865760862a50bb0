import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { settled } from '../../simulation/counters.js'
import { get, type HttpResponse, type Jar } from '../../simulation/http/memory-http.js'
import { type Api, shop } from '../../simulation/http/shop.js'
import { Rollout } from '../../simulation/rollout.js'

const WARNING = 'UNKNOWN_MEMBERS'

/** The servers `a` and `b`, which find each other only if `listed` has them. */
class Servers extends Rollout {
  readonly #api: Api
  #ids = 0

  constructor(topology: 'delta' | 'backup', api: Api, listed: string[] = []) {
    super(topology)
    this.#api = api
    this.listed = listed
  }

  async start(...names: string[]): Promise<this> {
    await this.sim.started(...names)
    await this.sim.run(5_000)
    return this
  }

  async visit(name: string, path: string, jar: Jar = new Map()): Promise<Jar> {
    const server = shop(this.sim.node(name), this.#api, () => `id${this.#ids++}`)
    return (await settled(this.sim, new Promise<HttpResponse>(done => get(server, path, jar, done)))).jar
  }

  async logIn(name: string, count = 8): Promise<Jar[]> {
    const jars: Jar[] = []
    while (jars.length < count) jars.push(await this.visit(name, `/login/user${jars.length}/regenerate`))
    return jars
  }

  /** Whether the member warns after these visitors. */
  async warnsAfter(name: string, jars: readonly Jar[]): Promise<boolean> {
    for (const jar of jars) await this.visit(name, '/read', jar)
    return this.codes(name, 'warn').includes(WARNING)
  }

  async problems(name: string): Promise<string> {
    return (await settled(this.sim, AdminService.of(this.sim.node(name)).report())).problems.join()
  }
}

for (const topology of ['delta', 'backup'] as const) {
  for (const api of ['middleware', 'store with routeCookie'] as const) {
    test(`${topology}, ${api}: servers that share visitors but no sessions warn, and stay ready`, async t => {
      const group = await new Servers(topology, api).start('a', 'b')
      t.true(await group.warnsAfter('b', await group.logIn('a')))
      t.regex(await group.problems('b'), /,b gets visitors from servers .*membership\.dns.*database/)
      t.is(group.state('b'), 'ready')
      await group.sim.run(600_000)
      t.regex(await group.problems('b'), /^b has never met its listed peers: shop:4000 [^,]*$/)
    })
  }

  test(`${topology}: neither a restart of all members nor a member that died causes that warning`, async t => {
    const group = await new Servers(topology, 'middleware', ['a', 'b']).start('a', 'b')
    group.sim.network.cut([group.sim.host('a')], [group.sim.host('b')])
    const jars = await group.logIn('a')
    group.sim.crash('a')
    t.false(await group.warnsAfter('b', jars))
    group.sim.network.heal()
    group.sim.crash('b')
    await group.sim.started('a', 'b')
    t.false(await group.warnsAfter('b', jars))
  })
}

test('neither replayed, old nor forged cookies cause that warning', async t => {
  const group = await new Servers('delta', 'middleware').start('a', 'b')
  const jars = await group.logIn('a')
  t.false(await group.warnsAfter('b', Array(20).fill(jars[0])))
  const forged = (jar: Jar): Jar =>
    new Map([...jar].map(([name, value]) => [name, value.replace(/[\w-]{22}$/, 'A'.repeat(22))]))
  t.false(await group.warnsAfter('b', jars.map(forged)))
  await group.sim.run(60_000)
  t.false(await group.warnsAfter('b', jars))
})
