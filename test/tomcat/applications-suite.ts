import { execFile } from 'node:child_process'
import { cpSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { ExecutionContext, SerialFn } from 'ava'
import { multicastXml, type TomcatProcess } from '../../examples/tomcat/tomcat-process.js'
import { AdminService } from '../../lib/admin/index.js'
import { type Cluster, createCluster } from '../../lib/index.js'
import { fromServerXml, tomcatHome, unwrapJava } from '../../lib/integrations/tomcat/index.js'
import { Browser, secret } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { multicastPort, until } from '../helpers/loopback-cluster.js'
import { errorsOf, mixedGroup, Visitor } from './mixed-group.js'

// biome-ignore lint/suspicious/noExplicitAny: the values have the types of the Java application.
type Value = any

const GROUP = 'applications'
const FILES = {
  'conf/context.xml': '<Context sessionCookieName="SHOPID"><JarScanner scanClassPath="false"/></Context>',
  'conf/web.xml': `<web-app version="4.0">
    <security-constraint>
      <web-resource-collection><url-pattern>/account</url-pattern></web-resource-collection>
      <auth-constraint><role-name>buyer</role-name></auth-constraint>
    </security-constraint>
    <login-config>
      <auth-method>FORM</auth-method>
      <form-login-config><form-login-page>/form</form-login-page><form-error-page>/form</form-error-page></form-login-config>
    </login-config>
  </web-app>`,
}

/** A visitor of the servlet `Application`. */
class Customer extends Visitor {
  override readonly cookieName = 'SHOPID'

  async call(java: TomcatProcess, method: string): Promise<string | undefined> {
    return (await this.java(java, `/${method}`))['result']
  }
}

interface Scene {
  readonly t: ExecutionContext
  readonly java: TomcatProcess
  readonly node: Cluster
}

/** Sessions of real applications. It is one test, because a Tomcat starts slowly. */
export function applicationsSuite(test: SerialFn, major: 9 | 10): void {
  test(`Tomcat ${major}: the values, logins and releases of a real application`, async t => {
    const java = await (await mixedGroup(t, major)).tomcat('java1', {
      channel: multicastXml(multicastPort()),
      servlet: 'test/tomcat/Application.java',
      contexts: ['/shop', '/control'],
      files: FILES,
      inManager: '<SessionIdGenerator sessionIdLength="12"/>',
      javaOptions: ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xss8m'],
    })
    const [unusual, ann] = [new Customer(), new Customer()]
    await unusual.call(java, 'putUnusual')
    await ann.call(java, 'login')
    const home = tomcatHome({
      ...(await fromServerXml(java.serverXml, { context: '/shop' })),
      receiver: { port: 0 },
      types: { counts: 'long' },
    })
    const port = multicastPort()
    const node = await createCluster({
      name: 'node1',
      group: GROUP,
      membership: { bind: '127.0.0.1', port },
      receiver: { address: '127.0.0.1', port: 0 },
      sessions: { home, ackTimeoutMs: 20_000 },
    })
    t.teardown(() => node.leave())
    const scene = { t, java, node }

    await unusual.node(node, session => session.set('page', 1))
    await unusual.node(node, session => {
      const { before } = (session.get('history') as Value).fields
      t.throws(() => node.sessions.commit(node.sessions.find(session.id)!.set('history', before)), {
        message: /too deep/,
      })
    })
    await replacesValues(scene)
    await changesCart(scene)
    const user = await keepsReferences(scene)
    await endsFormLogin(scene)
    await passesDoctor(scene, port)
    t.deepEqual(errorsOf(java), [])

    // Tomcat cannot read this session any more. Node gives it back first, but the others are not lost with it.
    const mistaken = new Customer()
    await mistaken.call(java, 'putCart')
    await mistaken.node(node, session => ((session.get('cart') as Value).fields.lines[0].fields.size = 'HUGE'))
    await noticesStop(scene)
    t.deepEqual(
      [await unusual.call(java, 'showUnusual'), await user.call(java, 'showUser')],
      ['[600, 1, 2, 3, 1]', 'ann 10'],
    )
    await noticesVersion(scene, ann)
    t.deepEqual(
      errorsOf(java).filter(error => !error.includes('enum constant HUGE')),
      [],
    )
  })
}

/** What an application would write: no JavaValue is left in it. */
function plain(given: Value): unknown {
  if (given?.javaClass?.endsWith('$Size')) return given.fields.name
  const value = unwrapJava(given)
  if (value instanceof Map) return new Map([...value].map(([key, one]) => [plain(key), plain(one)]))
  return value instanceof Set ? new Set([...value].map(plain)) : value
}

async function replacesValues({ t, java, node }: Scene): Promise<void> {
  const visitor = new Customer()
  const count = Number(await visitor.call(java, 'putPairs'))
  await visitor.call(java, 'putReadable')
  await visitor.node(node, session => {
    for (let at = 0; at < count; at++) {
      const wanted: Value = session.get(`wanted${at}`)
      if (wanted.javaClass === 'java.time.Ser' && typeof plain(wanted) === 'string')
        t.is(plain(wanted), session.get(`text${at}`))
      session.set(`value${at}`, plain(wanted))
    }
  })
  t.is(await visitor.call(java, 'comparePairs'), '[]')
  t.deepEqual((visitor.at(node) as Value).readable.map(unwrapJava), [
    'de-DE',
    'EUR',
    '/a?b',
    1,
    true,
    'ab',
    'cd',
    new Date(5),
    [],
    new Map([['a', 1]]),
  ])
}

async function changesCart({ t, java, node }: Scene): Promise<void> {
  const visitor = new Customer()
  await visitor.call(java, 'putCart')
  const refused: [(all: Value) => unknown, RegExp][] = [
    [({ cart }) => (cart.fields.id = 'x'), /cart.id does not fit the Java type long/],
    [({ cart }) => (cart.fields.owner = 'ann'), /cart.owner has the Java type long, which takes a number/],
    [({ cart }) => (cart.fields.delivery = '2030-02-30'), /LocalDate, which takes a text such as '2020-01-02'/],
    [({ cart }) => (cart.fields.lines = {}), /cart.lines has the Java type java.util.List/],
    [({ cart }) => (cart.fields.self = {}), /cannot be made from such a value/],
    [({ cart }) => (cart.fields.colour = 1), /has no field colour/],
    [({ cart }) => cart.fields.coupons.items.push('x'), /java.util.HashSet, whose content cannot be changed/],
    [({ cart }) => cart.fields.lines.push({ name: 'figs' }), /cart.lines has the Java class Application\$Line/],
    [({ cart }) => cart.fields.saved.push({ name: 'figs' }), /cart.saved would get a HashMap/],
    [({ cart }) => (cart.fields.chosen = cart.fields.lines[0]), /cart.chosen has the Java type Application\$Payment/],
    [({ cart }) => (cart.fields.coupons = ['OLD', 5]), /cart.coupons has elements of the Java class java.lang.String/],
    [({ guarded }) => (guarded.fields.name = 'b'), /Application\$Guarded, whose content cannot be changed/],
  ]
  for (const [change, message] of refused)
    await t.throwsAsync(
      visitor.node(node, session => change(Object.fromEntries(session.entries()))),
      { code: 'SESSION_VALUE', message },
    )
  await visitor.node(node, session => {
    const { cart, counts }: Value = Object.fromEntries(session.entries())
    const [tea, milk] = cart.fields.lines
    Object.assign(tea.fields, { count: 3, price: '7.50', size: 'LARGE' })
    const figs = { ...milk, fields: { ...milk.fields, name: 'figs', note: null } }
    const coupons = (unwrapJava(cart.fields.coupons) as Set<string>).add('NEW')
    Object.assign(cart.fields, {
      id: 8,
      isGift: true,
      chosen: cart.fields.usual,
      ratings: [5],
      notes: ['a'],
      owner: 5,
      delivery: '2030-01-02',
      seen: new Set(),
      coupons,
      lines: [milk, tea, figs],
    })
    counts.set(17, 1)
  })
  t.is(await visitor.call(java, 'compareCart'), `[${Array(12).fill(true).join(', ')}]`)
}

async function keepsReferences({ t, java, node }: Scene): Promise<Customer> {
  const visitor = new Customer()
  await visitor.call(java, 'putUser')
  await visitor.node(node, session => {
    const user: Value = session.get('user')
    const roles = [...(unwrapJava(user.fields.roles) as Set<Value>)]
    t.is(roles.filter(role => (unwrapJava(role.fields.users) as Set<unknown>).has(user)).length, 10)
    user.fields.name = 'ann'
  })
  t.is(await visitor.call(java, 'showUser'), 'ann 10')
  return visitor
}

async function endsFormLogin({ t, java, node }: Scene): Promise<void> {
  const visitor = new Customer()
  t.is(await visitor.call(java, 'account'), 'form')
  // Tomcat sends the form before the change. 9.0.70 has no shorter limit for it yet.
  await until(() => java.version.startsWith('9.0.70') || node.sessions.find(visitor.id)?.maxInactiveInterval === 120)
  await visitor.node(node, session => node.users.login(session, 'bob', { roles: ['buyer'] }))
  t.is(await visitor.call(java, 'account'), 'bob FORM 1800')
}

async function passesDoctor({ t, node }: Scene, port: number): Promise<void> {
  const { local } = node.channel
  const flags = [
    '--group',
    GROUP,
    '--interface',
    '127.0.0.1',
    '--multicast',
    `228.0.0.4:${port}`,
    '--address',
    '127.0.0.1',
    '--port',
    String(local.port),
  ]
  const { stdout } = await promisify(execFile)(process.execPath, ['dist/esm/cli.js', 'doctor', '--tomcat', ...flags])
  t.regex(stdout, /^All is well: .* finds the Tomcat at 127/)
}

function manage(java: TomcatProcess, action: string, name: string): Promise<unknown> {
  return new Customer().java(java, `/manage?${new URLSearchParams({ action, name })}`, '/control')
}

/** The application gets its sessions back from Node. */
async function noticesStop({ t, java, node }: Scene): Promise<void> {
  await manage(java, 'stop', '/shop')
  await t.throwsAsync(AdminService.of(node).drain('node1', { ifSafe: true }), { code: 'DRAIN_REFUSED' })
  t.regex(String(node.stats().foreign?.problem), /^No Tomcat runs the application/)
  const session = node.sessions.create({ attributes: [['page', 1]], deferred: true })
  t.like(await node.sessions.commit(session), { outcome: 'short', applied: 0 })
  await manage(java, 'start', '/shop')
  t.is(node.stats().foreign?.problem, undefined)
}

async function noticesVersion({ t, java, node }: Scene, early: Customer): Promise<void> {
  const webapps = join(dirname(java.serverXml), '../webapps')
  cpSync(join(webapps, 'shop'), join(webapps, 'shop##002'), { recursive: true })
  await manage(java, 'deploy', '/shop##002')
  await until(() => /"localhost#\/shop##002"/.test(String(node.stats().foreign?.problem)))
  const late = new Customer()
  await late.call(java, 'login')
  const port = await adapters[0]!.serve(t, { cluster: node, secret, routing: 'tomcat' }, async ({ session }) =>
    String(session.principal),
  )
  const visit = ({ fullId }: Customer) => new Browser(port, [['SHOPID', fullId]]).get('/shop')
  t.like(await visit(early), { status: 200, text: 'ann' })
  t.like(await visit(late), { status: 503, set: [] })
}
