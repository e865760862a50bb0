import { readFileSync } from 'node:fs'
import test from 'ava'
import { FIXED, YIELDING } from '../../lib/http/requests/use/request-session.js'
import { Session } from '../../lib/sessions/session/session.js'
import { oneManager } from '../helpers/session-managers.js'
import { Browser, secret, type VisitHandler } from './adapter-suite.js'
import { adapters } from './adapters.js'

const section =
  /^## Reserved names$(.*?)^## /ms.exec(readFileSync('lib/docs/getting-started/session.md', 'utf8'))?.[1] ?? ''
const [refused = [], settings = [], yielding = []] = [...section.matchAll(/^\| `(.*?)` \|/gm)].map(([, cell = '']) =>
  cell.split('`, `'),
)
const free = [Session.prototype, Object.prototype]
  .flatMap(Object.getOwnPropertyNames)
  .filter(name => ![...refused, ...settings, ...yielding].includes(name))

test('the manual lists the reserved names of req.session', t => {
  t.deepEqual([...refused, ...settings].sort(), [...FIXED].sort())
  t.deepEqual(yielding, [...YIELDING])
})

for (const adapter of adapters) {
  test(`${adapter.name}: a name that is not reserved is only ever an attribute`, async t => {
    const handler: VisitHandler = ({ url, session }) => {
      if (url === '/cart') session.cart = 'tea'
      if (url === '/set') for (const name of free) session[name] = name
      if (url === '/delete') for (const name of free) delete session[name]
      if (url === '/end') session.invalidate()
      return JSON.stringify(
        free.map(name => {
          const { [name]: value } = session
          return [String(value), name in session, Object.hasOwn(session, name)]
        }),
      )
    }
    const browser = new Browser(await adapter.serve(t, { cluster: oneManager(), secret }, handler))
    for (const url of ['/', '/cart', '/', '/set', '/read', '/delete', '/', '/set', '/end']) {
      const isSet = url === '/set' || url === '/read'
      const expected = free.map(name => [isSet ? name : 'undefined', isSet, isSet])
      t.deepEqual(JSON.parse((await browser.get(url)).text), expected, url)
    }
  })

  test(`${adapter.name}: reserved names refuse an assignment, and internal ones accept any type`, async t => {
    const handler: VisitHandler = ({ session }) => {
      for (const name of refused) t.throws(() => (session[name] = 1), { instanceOf: TypeError })
      t.false(Symbol.iterator in session)
      // The published declarations lack the internal members, so no cast is needed there.
      const attributes = session as unknown as { key: { user: string } }
      attributes.key = { user: 'ann' }
      return attributes.key.user
    }
    const browser = new Browser(await adapter.serve(t, { cluster: oneManager(), secret }, handler))
    t.is((await browser.get('/')).text, 'ann')
  })
}
