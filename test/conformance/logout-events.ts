import type { ExecutionContext } from 'ava'
import express from 'express'
import expressSession from 'express-session'
import passport from 'passport'
import type { Cluster } from '../../lib/cluster/cluster.js'
import { TribelineStore } from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import { clusterSession } from '../../lib/http/index.js'
import { Browser, type Register, routingOf, secret } from './adapter-suite.js'
import { listen } from './passport-apps.js'
import type { SetUp } from './set-ups.js'

const MIDDLEWARE: Record<string, (cluster: Cluster) => unknown> = {
  clusterSession: cluster => clusterSession({ cluster, secret, routing: routingOf(cluster) }),
  'tribeline/express-session': cluster => dropIn({ cluster, secret, saveUninitialized: false }),
  'the store': cluster =>
    expressSession({ store: new TribelineStore({ cluster }), secret, resave: false, saveUninitialized: false }),
}

function serve(t: ExecutionContext, middleware: unknown): Promise<number> {
  const auth = new passport.Passport()
  auth.serializeUser((user, done) => done(null, user))
  auth.deserializeUser((user: string, done) => done(null, user))
  const app = express().use(middleware as express.Handler, auth.session())
  app.get('/login/:name', (req, res) => req.login(req.params.name, () => res.end()))
  app.get('/passport', (req, res) => req.logout(() => res.end()))
  app.get('/destroy', (req, res) => req.session.destroy(() => res.end()))
  app.get('/', (req, res) => res.send(req.user))
  return listen(t, app)
}

/** Passport removes the user from a session before it ends the session. An audit log must hear of that as it hears of `destroy`. */
export function logoutEvents(test: Register, setUp: SetUp): void {
  for (const [name, middlewareOf] of Object.entries(MIDDLEWARE).slice(0, setUp.kind === 'tomcat' ? 1 : undefined)) {
    test(`${setUp.name}: logout: with ${name}, that of Passport emits ended once on each member, as destroy does`, async t => {
      const group = await setUp.start(t)
      const ports = await Promise.all(group.web.map(member => serve(t, middlewareOf(member))))
      const logs = group.web.map(({ users }) => {
        const log: string[] = []
        users.on('ended', ({ principal, id, why }) => log.push(`${principal} ${why} ${id.length > 0}`))
        return log
      })
      for (const way of ['destroy', 'passport']) {
        const browser = new Browser(ports[0]!)
        await group.settled(browser.get(`/login/${way}`))
        for (const port of ports) t.is((await group.settled(browser.at(port, '/'))).text, way)
        await group.settled(browser.at(ports[1]!, `/${way}`))
      }
      for (let round = 0; round < 50 && logs.flat().length < 6; round++) await group.elapse(200)
      await group.elapse(500)
      const of = (way: string): string[][] =>
        logs.map(log => log.filter(line => line.startsWith(way)).map(line => line.slice(way.length + 1)))
      t.deepEqual(of('destroy')[1], ['logout true'])
      t.deepEqual(of('passport'), of('destroy'))
    })
  }
}
