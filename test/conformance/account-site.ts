import { createServer } from 'node:http'
import express, { type Request, type RequestHandler } from 'express'
import passport from 'passport'
import dropIn, { sessionOf } from '../../lib/http/express-session.js'
import { clusterSession, type RequestSession } from '../../lib/http/index.js'
import type { Cluster } from '../../lib/index.js'
import { get, type HttpResponse } from '../simulation/http/memory-http.js'
import type { Group } from './set-ups.js'

/** What a request does. `session()` returns the request's present session, which a login can replace. */
export type Handler<T = unknown> = (session: () => RequestSession, req: Request) => T | Promise<T>
export type Mount = 'drop-in' | 'middleware'

/** An Express application with Passport on the three web servers of a group. Tests pass the handler with each request. */
export class AccountSite {
  readonly #group: Group
  readonly #servers
  readonly #handlers = new Map<string, Handler>()
  #requests = 0

  constructor(group: Group, mount: Mount, options: object = {}) {
    this.#group = group
    this.#servers = group.web.map(cluster => createServer(this.#appOf(cluster, mount, options)))
  }

  /** Sends a request to server `at` or the next one, and keeps its cookies. Settles as the handler does. */
  async send<T>(jar: Map<string, string>, handler: Handler<T>, at?: number): Promise<T> {
    const path = `/${++this.#requests}`
    let result: Promise<T> | undefined
    this.#handlers.set(path, (...args) => (result = (async () => handler(...args))()))
    const server = this.#servers[at ?? this.#requests % this.#servers.length]!
    const { status, set = [] } = await new Promise<HttpResponse>(done => get(server, path, jar, done))
    for (const [name, value] of set) value === '' ? jar.delete(name) : jar.set(name, value)
    if (status !== 200 || result === undefined) throw new Error(`Status ${status}`)
    return result
  }

  /** As {@link send}, and lets the time pass for it. */
  visit<T>(jar: Map<string, string>, handler: Handler<T>): Promise<T> {
    return this.#group.settled(this.send(jar, handler))
  }

  /** The users that copies of these cookies lead to, on all servers. */
  async usersOf(...jars: Map<string, string>[]): Promise<(string | undefined)[]> {
    const reads = jars.flatMap(jar => this.#servers.map(() => this.send(new Map(jar), session => session().principal)))
    return [...new Set(await this.#group.settled(Promise.all(reads)))]
  }

  #appOf(cluster: Cluster, mount: Mount, options: object): express.Express {
    const auth = new passport.Passport()
    auth.serializeUser((user, done) => done(null, user))
    auth.deserializeUser((user: string, done) => done(null, user))
    const all = { cluster, secret: 'signs the cookies of the account site', saveUninitialized: false, ...options }
    const sessions = (mount === 'drop-in' ? dropIn(all) : clusterSession(all)) as RequestHandler
    return express().use(sessions, auth.session(), async (req, res) => {
      const session = () => (mount === 'drop-in' ? sessionOf(req) : req.session) as unknown as RequestSession
      await Promise.allSettled([this.#handlers.get(req.path)?.(session, req)])
      res.end()
    })
  }
}
