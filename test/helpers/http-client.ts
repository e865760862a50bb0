import { Agent, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'

/** With a time-out, it closes an idle connection before the server does. A running request has no time limit. */
const agent = new Agent({ keepAlive: true, timeout: 60_000 })

/** The header by which a request shows that it comes from a browser. */
export const BROWSER: Readonly<Record<string, string>> = { 'sec-fetch-site': 'same-origin' }

const servers = new Map<number, WeakRef<Server>>()

/** A complete response. */
export interface Answer {
  readonly status: number
  readonly headers: Headers
  /** Set-Cookie headers. */
  readonly set: readonly string[]
  readonly text: string
}

/** Sends a GET request to 127.0.0.1, with much less CPU time than `fetch`. Rejects if the response is not complete. */
export function httpGet(port: number, path: string, headers: Record<string, string>): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const sent = request(`http://127.0.0.1:${port}${path}`, { agent, headers }, response => {
      let text = ''
      response.setEncoding('utf8').on('data', piece => (text += piece))
      response.on('error', reject).on('end', () =>
        resolve({
          status: response.statusCode as number,
          get headers() {
            return new Headers(Object.entries(response.headers).map(([name, value]) => [name, String(value)]))
          },
          set: response.headers['set-cookie'] ?? [],
          text,
        }),
      )
    })
    sent.on('error', reject).end()
  })
}

/** Switches off the time limits of a listening server, so that it closes no connection if the test gets no CPU for a while. */
export function portWithoutTimeouts(server: Server): number {
  Object.assign(server, { keepAliveTimeout: 0, headersTimeout: 0, requestTimeout: 0 })
  const { port } = server.address() as AddressInfo
  servers.set(port, new WeakRef(server))
  return port
}

/** The server behind a result of {@link portWithoutTimeouts}, for requests that need no socket. */
export function serverAt(port: number): Server {
  return servers.get(port)?.deref() as Server
}
