import test, { type ExecutionContext } from 'ava'
import { nested, sparse } from '../helpers/excessive-values.js'
import { type ManagerFixture, twoManagers } from '../helpers/session-managers.js'
import { Browser, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { serveDropIn } from './drop-in.js'
import { type Bag, libraries } from './session-libraries.js'

type Handle = (url: string, session: Bag) => undefined
type Serve = (t: ExecutionContext, cluster: ManagerFixture, handle: Handle) => Promise<number>

const onError = (): void => {}
const integrations: (readonly [string, Serve])[] = [
  ...adapters.map((adapter): [string, Serve] => [
    adapter.name,
    (t, cluster, handle) =>
      adapter.serve(t, { cluster, secret, onError }, async ({ url, session }) => handle(url, session) ?? 'done'),
  ]),
  [
    'tribeline/express-session',
    (t, cluster, handle) => serveDropIn(t, { cluster, onError }, (req, bag) => handle(req.url, bag)),
  ],
  ...libraries.map((library): [string, Serve] => [
    `the store of ${library.name}`,
    (t, cluster, handle) => library.serve(t, cluster, async (url, bag) => handle(url, bag)),
  ]),
]

class Payload extends Uint8Array {}

for (const [name, serve] of integrations) {
  /** Each step runs in one request, on two members in turn. */
  async function visitor(
    t: ExecutionContext,
  ): Promise<(step: (session: Bag) => unknown) => Promise<number | 'broken'>> {
    let next: (session: Bag) => unknown
    const ports = await Promise.all(
      twoManagers().map(cluster => serve(t, cluster, (_url, session) => void next(session))),
    )
    const browser = new Browser(ports[0] as number)
    return step => {
      next = step
      return browser.at(ports.reverse()[0] as number, '/').then(
        ({ status }) => status,
        () => 'broken',
      )
    }
  }

  test(`${name}: a value comes back as with express-session, but keeps its types`, async t => {
    const visit = await visitor(t)
    const address = { street: 'Old Street' }
    await visit(session => {
      session.user = { name: 'ann', passwordHash: 'hash', toJSON: () => ({ name: 'ann' }) }
      session.order = { billing: address, shipping: address, at: new Date(5), receipt: Payload.of(7) }
    })
    await visit(({ order }) => Object.assign((order as { shipping: object }).shipping, { street: 'New Street' }))
    let read: unknown
    await visit(({ user, order }) => (read = { user, order }))
    const order = { billing: address, shipping: { street: 'New Street' }, at: new Date(5), receipt: Uint8Array.of(7) }
    t.deepEqual(read, { user: { name: 'ann' }, order })
  })

  test(`${name}: a value beyond a limit fails the request, and the old value stays`, async t => {
    const visit = await visitor(t)
    await visit(session => (session.cart = 'tea'))
    // The other libraries turn the whole session into JSON themselves, so the array cannot be much longer.
    for (const cart of [sparse(1_100_000), nested(300)]) t.not(await visit(session => (session.cart = cart)), 200)
    let read: unknown
    await visit(({ cart }) => (read = cart))
    t.is(read, 'tea')
  })
}
