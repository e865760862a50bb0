import test from 'ava'
import theirs from 'express-session'
import { TribelineStore } from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import { clusterSession } from '../../lib/http/index.js'
import { type ManagerFixture, twoManagers } from '../helpers/session-managers.js'
import { Browser, secret } from './adapter-suite.js'
import { type Handler, serveWith } from './drop-in.js'

const options = { secret, resave: false, saveUninitialized: false }
const middlewares = {
  clusterSession: (cluster: ManagerFixture) => clusterSession({ cluster, secret }),
  'tribeline/express-session': (cluster: ManagerFixture) => dropIn({ ...options, cluster }),
  TribelineStore: (cluster: ManagerFixture) => theirs({ ...options, store: new TribelineStore({ cluster }) }),
}

for (const [name, make] of Object.entries(middlewares)) {
  test(`${name}: another member reads the fields of a validation error`, async t => {
    const fields = { status: 422, details: [{ path: ['email'] }] }
    const form: Handler = (req, bag) => {
      if (req.path === '/submit') bag.errors = [Object.assign(new Error('Invalid address'), fields)]
      return bag.errors
    }
    const [one, two] = twoManagers()
    const browser = new Browser(await serveWith(t, make(one), form))
    await browser.get('/submit')
    const { text } = await browser.at(await serveWith(t, make(two), form), '/')
    t.deepEqual(JSON.parse(text), [fields])
  })
}
