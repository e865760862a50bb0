import test from 'ava'
import type { Cluster } from '../../lib/index.js'
import { type Answer, httpGet } from '../helpers/http-client.js'
import { twoManagers } from '../helpers/session-managers.js'
import { Browser, named } from './adapter-suite.js'
import { cartAt, type FrontEnd, frontEnds } from './front-ends.js'
import { libraries } from './session-libraries.js'

/** Keeps the first cookie of each response in place of the one before, as many mobile apps do. */
class FirstCookie extends Browser {
  override headers = {}

  override keep(set: readonly string[]): void {
    if (set.length > 0) this.cookies.clear()
    super.keep(set.slice(0, 1))
  }
}

/** Keeps the last one, as with `getHeaderField` of Java's HttpURLConnection. */
class LastCookie extends FirstCookie {
  override keep(set: readonly string[]): void {
    super.keep(set.slice(-1))
  }
}

/** Sends back the whole `Set-Cookie` values of the last response that had any, with their attributes. */
class WholeValues extends Browser {
  #values = ''

  override async at(port: number, path: string): Promise<Answer> {
    const answer = await httpGet(port, path, { cookie: this.#values })
    this.#values = this.chosen(answer.set).join('; ') || this.#values
    return answer
  }

  protected chosen(set: readonly string[]): readonly string[] {
    return set
  }
}

class WholeValue extends WholeValues {
  protected override chosen(set: readonly string[]): readonly string[] {
    return set.slice(0, 1)
  }
}

/** A browser behind a CDN that forwards none of our helper cookies. */
class SessionCookieOnly extends Browser {
  override at(port: number, path: string): Promise<Answer> {
    for (const name of this.cookies.keys()) if (name.startsWith('tribeline_')) this.cookies.delete(name)
    return super.at(port, path)
  }
}

const CLIENTS = {
  'a full jar': Browser,
  'the first cookie only': FirstCookie,
  'the last cookie only': LastCookie,
  'the whole first value': WholeValue,
  'all whole values of one response': WholeValues,
  'the session cookie only': SessionCookieOnly,
}

const routed = libraries.map(
  ({ name, serve }): Pick<FrontEnd, 'name' | 'serve'> => ({
    name: `${name} with routeCookie`,
    serve: (t, cluster) =>
      serve(
        t,
        cluster,
        async (url, bag) => {
          const cart = new URL(url, 'http://shop').searchParams.get('cart')
          if (cart !== null) bag.cart = cart
          return url === '/logout' ? 'end' : undefined
        },
        // koa-session would sign with a second cookie.
        { saveUninitialized: false, signed: false },
        {},
        { cluster },
      ),
  }),
)

for (const { name, serve } of [
  ...frontEnds.filter(one => !libraries.some(({ name }) => name === one.name)),
  ...routed,
]) {
  for (const [kind, Client] of Object.entries(CLIENTS)) {
    test(`${name}: a client that keeps ${kind} has one session on both members, until its logout`, async t => {
      const ports = await Promise.all(twoManagers().map(member => serve(t, member as unknown as Cluster)))
      const client = new Client(0)
      const paths = ['/', '/?cart=tea', '/', '/?cart=jam', '/?cart=oil', '/', '/', '/logout', '/', '/?cart=egg', '/']
      const carts: string[] = []
      for (const [turn, path] of paths.entries()) {
        const cart = await cartAt(client, ports[turn % 2]!, path)
        carts.push(path === '/logout' ? 'bye' : cart)
      }
      t.deepEqual(carts, ['none', 'tea', 'tea', 'jam', 'oil', 'oil', 'oil', 'bye', 'none', 'egg', 'egg'])
    })
  }

  test(`${name}: only a browser that arrives with the session cookie alone gets the helper cookies`, async t => {
    const port = await serve(t, twoManagers()[0] as unknown as Cluster)
    const app = new FirstCookie(port)
    await app.get('/?cart=tea')
    const signs = [
      { accept: 'text/html, image/gif, image/jpeg, *; q=.2' },
      { 'sec-fetch-site': 'none' },
      { accept: 'text/html,application/xhtml+xml' },
    ]
    for (const [turn, headers] of signs.entries()) {
      const { set } = await Object.assign(new Browser(port, app.cookies), { headers }).get(`/?cart=${turn}`)
      const [first = ''] = app.cookies.keys()
      // Some libraries send their cookie with each change.
      const isExpected = turn > 0 || set[0]?.startsWith(first) === true
      t.deepEqual(
        ['tribeline_route', 'tribeline_seen'].map(helper => named(set, helper) !== undefined),
        [isExpected, isExpected],
      )
    }
  })
}
