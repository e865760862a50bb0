import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ExecutionContext } from 'ava'
import express, { type Request, type RequestHandler, type Response } from 'express'
import session, { type SessionOptions } from '../../lib/http/express-session.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { secret } from './adapter-suite.js'
import type { Bag } from './session-libraries.js'
import { withWantedCaching } from './wanted-caching.js'

/** `bag`: `req.session` when the request began. The result is sent as JSON. */
export type Handler = (req: Request, bag: Bag, res: Response) => unknown

/** Serves an Express application with this middleware, and returns its port. */
export async function serveWith(
  t: ExecutionContext,
  middleware: RequestHandler | RequestHandler[],
  handler: Handler,
): Promise<number> {
  const app = express().set('env', 'test').set('trust proxy', true)
  app.use(middleware)
  app.use(async (req, res) => void res.end(JSON.stringify(await handler(req, req.session as never, res))))
  const server = createServer(withWantedCaching(app)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  return portWithoutTimeouts(server)
}

export function serveDropIn(t: ExecutionContext, options: SessionOptions, handler: Handler): Promise<number> {
  return serveWith(t, session({ secret, saveUninitialized: false, ...options }), handler)
}

/** Calls a method that takes a callback. Resolves with its result, or with the message of its error. */
export function call(object: object, method: string, ...args: unknown[]): Promise<unknown> {
  return new Promise(resolve => {
    const done = (error?: Error, value?: unknown): void => resolve(error?.message ?? value ?? null)
    Reflect.apply(Reflect.get(object, method), object, [...args, done])
  })
}
