import type { FastifyRequest } from 'fastify'
import type { Session } from '../../../sessions/session/session.js'
import type { StoredData } from './stored-sessions.js'

// @fastify/session copies the data that a store returns into a session object of its own. Under symbols, that object
// keeps its request and the options of its cookie, which include every property of the stored cookie. So a property of
// the cookie leads back to the view that was loaded.
const LOADED: unique symbol = Symbol('tribeline.loaded')

/** Marks `data`, so that {@link carriedBy} finds `view` in the session object that @fastify/session makes from it. */
export function carry(data: StoredData, view: Session): void {
  Object.assign(data.cookie as object, { [LOADED]: view })
}

/** The view from which a session object was loaded. */
export function carriedBy(session: object): Session | undefined {
  for (const part of partsOf(session)) {
    const { [LOADED]: view } = part as { [LOADED]?: Session }
    if (view !== undefined) return view
  }
  return undefined
}

/** The request to which a session object belongs. */
export function requestOf(session: object): FastifyRequest | undefined {
  for (const part of partsOf(session)) if ('originalUrl' in part && 'raw' in part) return part as FastifyRequest
  return undefined
}

/** The objects that a session object keeps under symbols. */
function* partsOf(session: object): IterableIterator<object> {
  for (const symbol of Object.getOwnPropertySymbols(session)) {
    const part = (session as Record<symbol, unknown>)[symbol]
    if (typeof part === 'object' && part !== null) yield part
  }
}
