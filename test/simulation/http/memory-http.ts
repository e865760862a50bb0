import type { Server } from 'node:http'
import { Duplex } from 'node:stream'
import { BROWSER } from '../../helpers/http-client.js'

/** Cookies by name. */
export type Jar = ReadonlyMap<string, string>

/** What a client got. Status 0: the connection broke before the response was complete. */
export interface HttpResponse {
  readonly status: number
  readonly body: string
  /** The client's cookies after this response. */
  readonly jar: Jar
  /** The cookies that it has set. An empty value deletes one. */
  readonly set?: Jar
}

/** A response as it was sent. */
export interface RawResponse {
  readonly status: number
  readonly body: string
  /** The `Set-Cookie` values, in their order. Undefined with status 0. */
  readonly cookies?: readonly string[]
  readonly location?: string | undefined
}

/** Sends a GET request as a browser does. `done` may be called more than once. The result hangs up. */
export function get(server: Server, path: string, before: Jar, done: (response: HttpResponse) => void): () => void {
  const cookie = [...before].map(pair => pair.join('=')).join('; ')
  return send(server, path, { ...BROWSER, ...(cookie !== '' && { cookie }) }, ({ status, body, cookies }) => {
    if (cookies === undefined) return done({ status, body, jar: before })
    const [jar, set] = [new Map(before), new Map<string, string>()]
    for (const one of cookies) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(one) ?? []
      set.set(name, value)
      if (value === '') jar.delete(name)
      else jar.set(name, value)
    }
    done({ status, body, jar, set })
  })
}

/** Sends a GET request through Node's HTTP server, on a connection in memory. `done` may be called more than once. The result hangs up. */
export function send(
  server: Server,
  path: string,
  headers: Readonly<Record<string, string>>,
  done: (response: RawResponse) => void,
): () => void {
  let received = ''
  const socket = new Duplex({
    read() {},
    write(chunk, _encoding, written) {
      received += chunk
      const response = parse(received, false)
      if (response !== undefined) done(response)
      written()
    },
  })
  socket.on('finish', () => socket.destroy())
  socket.on('close', () => done(parse(received, socket.writableFinished) ?? { status: 0, body: '' }))
  server.emit('connection', socket)
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  socket.push(`GET ${path} HTTP/1.0\r\nHost: shop\r\n${lines.join('')}\r\n`)
  return () => void socket.destroy()
}

/** Undefined if the response is not complete. */
function parse(text: string, hasEnded: boolean): RawResponse | undefined {
  const [head = '', body] = text.split('\r\n\r\n')
  const length = /^content-length: (\d+)/im.exec(head)?.[1]
  if (body === undefined || (length === undefined ? !hasEnded : body.length < Number(length))) return undefined
  const cookies = Array.from(head.matchAll(/^set-cookie: ([^\r]*)/gim), ([, cookie = '']) => cookie)
  const isChunked = /^transfer-encoding: chunked/im.test(head)
  return {
    status: Number(head.split(' ')[1]),
    body: isChunked ? body.replace(/(?:^|\r\n)[\da-f]+(?:\r\n|$)/g, '') : body,
    cookies,
    location: /^location: ([^\r]*)/im.exec(head)?.[1],
  }
}
