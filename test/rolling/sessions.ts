import type { NodeHandle } from '../../examples/demo/fleet.js'
import type { CartState } from '../../examples/demo/protocol.js'

/** The cookies of a browser with a session. */
export interface Visit {
  readonly id: string
  readonly cookie: string
}

/** Begins so many sessions, each with one write. */
export async function beginVisits(port: number, count: number): Promise<readonly Visit[]> {
  const visits: Visit[] = []
  while (visits.length < count) {
    const response = await post(port, '/write', '')
    const pairs = response.headers.getSetCookie().map(line => line.split(';')[0] as string)
    // A response may set a cookie twice. As in a browser, the last value counts.
    const cookie = [...new Map(pairs.map(pair => [pair.split('=')[0], pair])).values()].join('; ')
    const signed = decodeURIComponent(/(?:^|; )sid=([^;]*)/.exec(cookie)?.[1] ?? '')
    visits.push({ cookie, id: /^s:(.*)\.[^.]*$/.exec(signed)?.[1] ?? '' })
  }
  return visits
}

/** Logs all browsers out. */
export async function endVisits(port: number, visits: readonly Visit[]): Promise<void> {
  for (const { cookie } of visits) await post(port, '/logout', cookie)
}

/** For each node, the number of these sessions that it has with their write. */
export async function held(nodes: readonly NodeHandle[], visits: readonly Visit[]): Promise<readonly number[]> {
  return Promise.all(
    nodes.map(async ({ debugPort }) => {
      const response = await fetch(`http://127.0.0.1:${debugPort}/sessions`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(visits.map(({ id }) => id)),
      })
      const found = (await response.json()) as Record<string, CartState>
      return visits.filter(({ id }) => found[id]?.count === 1).length
    }),
  )
}

async function post(port: number, path: string, cookie: string): Promise<Response> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    method: 'POST',
    headers: { cookie, connection: 'close' },
  })
  const said = await response.text()
  if (response.status !== 200) throw new Error(`${path} was answered with ${response.status}: ${said.slice(0, 200)}`)
  return response
}
