import type { Server } from 'node:http'
import { Duplex } from 'node:stream'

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

/** Sends a GET request through Node's HTTP server, on a connection in memory. `done` may be called more than once. */
export function get(server: Server, path: string, jar: Jar, done: (response: HttpResponse) => void): void {
  let received = ''
  const socket = new Duplex({
    read() {},
    write(chunk, _encoding, written) {
      received += chunk
      const response = parse(received, jar, false)
      if (response !== undefined) done(response)
      written()
    },
  })
  socket.on('finish', () => socket.destroy())
  socket.on('close', () => done(parse(received, jar, socket.writableFinished) ?? { status: 0, body: '', jar }))
  server.emit('connection', socket)
  const cookies = [...jar].map(pair => pair.join('=')).join('; ')
  socket.push(`GET ${path} HTTP/1.0\r\nHost: shop\r\n${cookies === '' ? '' : `Cookie: ${cookies}\r\n`}\r\n`)
}

/** Undefined if the response is not complete. */
function parse(text: string, before: Jar, hasEnded: boolean): HttpResponse | undefined {
  const [head = '', body] = text.split('\r\n\r\n')
  const length = /^content-length: (\d+)/im.exec(head)?.[1]
  if (body === undefined || (length === undefined ? !hasEnded : body.length < Number(length))) return undefined
  const [jar, set] = [new Map(before), new Map<string, string>()]
  for (const [, name = '', value = ''] of head.matchAll(/^set-cookie: ([^=]+)=([^;\r]*)/gim)) {
    set.set(name, value)
    if (value === '') jar.delete(name)
    else jar.set(name, value)
  }
  return { status: Number(head.split(' ')[1]), body, jar, set }
}
