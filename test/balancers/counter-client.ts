import { Agent, type IncomingMessage, request } from 'node:http'
import type { CounterReply } from './counter-node.js'

const agent = new Agent({ keepAlive: true, maxSockets: 128 })

/** Closes the connections of all clients. */
export function disconnect(): void {
  agent.destroy()
}

/** Status 503 for a client whose session has just begun. A server that lacks that write must respond so. */
export class BehindError extends Error {}

/** A client with its cookies. */
export class CounterClient {
  readonly #cookies: Map<string, string>

  constructor(cookies: Iterable<readonly [string, string]> = []) {
    this.#cookies = new Map(cookies)
  }

  /** One with the session cookie and nothing else. */
  stranger(): CounterClient {
    return new CounterClient([...this.#cookies].filter(([name]) => name.endsWith('.sid')))
  }

  /** Follows redirects, which lead to the same page. */
  ask(port: number, method: 'GET' | 'POST'): Promise<CounterReply> {
    return new Promise((resolve, reject) => {
      const cookie = [...this.#cookies].map(([name, value]) => `${name}=${value}`).join('; ')
      const headers = {
        accept: 'text/html,application/xhtml+xml',
        ...(cookie === '' ? {} : { cookie }),
        ...(method === 'POST' ? { 'content-length': '0' } : {}),
      }
      const req = request({ host: '127.0.0.1', port, method, path: '/', agent, headers }, res => {
        for (const line of res.headers['set-cookie'] ?? []) this.#keep(line)
        text(res).then(body => {
          if (res.statusCode === 307) resolve(this.ask(port, method))
          else if (res.statusCode === 200) resolve(JSON.parse(body) as CounterReply)
          else if (res.statusCode === 503 && cookie.includes('_seen.id='))
            reject(new BehindError(`Status 503 for ${method} with ${cookie}`))
          else
            reject(
              new Error(`Status ${res.statusCode} for ${method} with ${cookie || 'no cookie'}: ${body.slice(0, 200)}`),
            )
        }, reject)
      })
      req.on('error', (error: NodeJS.ErrnoException) => {
        // A balancer may close an idle connection at any moment. Then the request is repeated, as browsers do.
        if (req.reusedSocket && error.code === 'ECONNRESET') resolve(this.ask(port, method))
        else reject(error)
      })
      req.end()
    })
  }

  #keep(line: string): void {
    const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line) ?? []
    if (/; Max-Age=0/i.test(line)) this.#cookies.delete(name)
    else this.#cookies.set(name, value)
  }
}

async function text(res: IncomingMessage): Promise<string> {
  let body = ''
  for await (const chunk of res.setEncoding('utf8')) body += chunk
  return body
}
