import { once } from 'node:events'
import { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Writable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { sign } from 'cookie-signature'
import type { Request, RequestHandler, Response } from 'express'
import { mapLimited } from '../../lib/base/collections/map-limited.js'
import { logIn, userAt } from './site-app.js'

/** How many users log in, and the size of their sessions. */
export interface Population {
  readonly sessions: number
  readonly bytes: number
}

/** Logs users in through a session middleware, and returns their cookies. With sockets, that would take several times as long. */
export function logInAll(
  middleware: RequestHandler,
  secret: string,
  { sessions, bytes }: Population,
): Promise<string[]> {
  return mapLimited(Array(sessions).keys(), async n => {
    const socket = new Writable({ write: (_chunk, _encoding, done) => done() }) as Socket
    // Most users had a session before their login, and the new one remembers that.
    const cookie = `connect.sid=${encodeURIComponent(`s:${sign(`guest${n}`, secret)}`)}`
    const headers = { cookie, 'sec-fetch-site': 'same-origin' }
    const req = Object.assign(new IncomingMessage(socket), { method: 'GET', url: '/', headers }) as Request
    const res = new ServerResponse(req) as Response
    res.assignSocket(socket)
    await new Promise(next => middleware(req, res, next))
    await logIn(req, userAt(n), bytes)
    await Promise.all([once(res, 'finish'), res.end()])
    await nextTurn()
    const [pair] = /connect\.sid=[^;]+/.exec(String(res.getHeader('set-cookie'))) ?? []
    if (pair === undefined) throw new Error(`Login ${n} has failed with status ${res.statusCode}`)
    return pair
  })
}
