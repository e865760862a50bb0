import type { IncomingMessage } from 'node:http'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { callAfterInput } from '../requests/after-wait.js'
import { NodeCarrier } from '../requests/carriers/node-carrier.js'
import { assignSession, methodsOf } from '../requests/carriers/node-hooks.js'
import { isSecureRequest } from '../requests/carriers/node-request.js'
import { holdReply } from '../requests/respond/held-reply.js'
import { describesResult, type OwnResponse } from '../requests/respond/refusal.js'
import { gateOf } from '../requests/session-gate.js'
import type { ClusterSessionOptions } from '../requests/session-options.js'
import type { RequestSession } from '../requests/use/request-session.js'
import { forWholeApplication, ownOptions } from './fastify-plugin.js'

/** `request.session` with its type. Undefined if the option `filter` or the cookie's path excludes the request. */
export function sessionOf(request: FastifyRequest): RequestSession | undefined {
  return methodsOf(request.raw)?.facade
}

/**
 * A Fastify plugin that puts the cluster's sessions on `request.session`. The session is loaded when first read; assign
 * null or undefined to end it.
 *
 * Register it once, on the root instance: it applies to the whole application.
 *
 * All changes of a request are written together, after the `onSend` hooks that were registered earlier. If the response
 * is a stream, changes made while it is sent are written when it ends. Responses after `reply.hijack()` are covered
 * too. Everything else is as with `clusterSession` of `tribeline/http`.
 *
 * For the type of `request.session`, use {@link sessionOf}, or declare it once: `declare module 'fastify' { interface
 * FastifyRequest { session: RequestSession } }`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value; `app.ready()` rejects with it.
 *
 * @example
 * ```ts
 * import fastify from 'fastify'
 * import { fastifySession } from 'tribeline/fastify'
 *
 * await fastify().register(fastifySession, { cluster })
 * ```
 */
export async function fastifySession(app: FastifyInstance, options: ClusterSessionOptions): Promise<void> {
  const start = gateOf<IncomingMessage>(ownOptions(options))

  app.decorateRequest<unknown, string>('session', {
    getter(this: FastifyRequest) {
      return sessionOf(this)
    },
    setter(this: FastifyRequest, value: unknown) {
      assignSession(methodsOf(this.raw), value, 'request.session')
    },
  })

  // Node first parses all requests that have arrived, and then they run one after the other, with warm CPU caches. Under full load
  // there are a quarter more reads per second, and an eighth more writes. A store in a database has this effect by its round trip.
  app.addHook('onRequest', (_request, _reply, next) =>
    callAfterInput(start.now?.sessions.manager.memberLoad?.queue, next),
  )

  app.addHook('onRequest', function handleSession(request, reply, next) {
    const gate = start.now
    if (gate === undefined) return start.delay(reply.raw, () => handleSession.call(this, request, reply, next))
    const { raw } = request
    if (methodsOf(raw) !== undefined) return next()
    // Fastify's own `trustProxy` also decides whether a connection is secure.
    const isSecure = (): boolean => request.protocol === 'https' || isSecureRequest(raw)
    const carrier = new NodeCarrier(gate, reply.raw, raw, undefined, isSecure)
    carrier.admit(next, () => {
      carrier.attach()
      next()
    })
  })

  app.addHook('onSend', (request, reply, payload, next) => {
    const exchange = methodsOf(request.raw)?.exchange
    if (exchange === undefined) return next(null, payload)
    const send = (cookies: readonly string[]): void => {
      if (!isStream(payload)) exchange.isClosed = true
      for (const cookie of cookies) reply.header('set-cookie', cookie)
      const refusal = exchange.refusal(reply.statusCode)
      if (refusal === undefined) return next(null, payload)
      refuse(reply, refusal, payload)
      next(null, '')
    }
    let isDone = false
    let release: ((send: () => void) => void) | undefined
    exchange.conclude(isStream(payload) ? 'body' : 'end', cookies => {
      isDone = true
      if (release === undefined) send(cookies)
      else release(() => send(cookies))
    })
    if (!isDone) release = holdReply(reply)
  })
}

forWholeApplication(fastifySession, 'tribeline')

function isStream(payload: unknown): boolean {
  return typeof payload === 'object' && payload !== null && !ArrayBuffer.isView(payload)
}

function refuse(reply: FastifyReply, { status, headers }: OwnResponse, payload: unknown): void {
  for (const name of Object.keys(reply.getHeaders())) if (describesResult(name.toLowerCase())) reply.removeHeader(name)
  reply.code(status).headers(headers)
  const { destroy } = (payload ?? {}) as { destroy?: unknown }
  if (typeof destroy === 'function') destroy.call(payload)
}
