import { checkOrigin, RefusedRequest, type RequestContent, readJson } from './admin-request.js'
import type { AdminService } from './admin-service.js'
import { type MetricsOptions, metricsText } from './metrics.js'
import { type PageFile, pageFile } from './page-files.js'
import type { SessionQuery } from './requests.js'

/**
 * What a request may do. `read`: see members, metrics, events and sessions without their values. `attributes`: also see what
 * is in sessions. `act`: end sessions, log out users, drain members.
 */
export type AdminPermission = 'read' | 'attributes' | 'act'

interface RouteCall {
  readonly service: AdminService
  readonly req: RequestContent
  readonly query: URLSearchParams
  readonly permissions: readonly AdminPermission[]
}

/** A route: who may use it, and its response: a file, or a value that is sent as JSON. */
interface Route {
  readonly permission: AdminPermission
  readonly run: (call: RouteCall) => Promise<PageFile | object>
}

type Act = (service: AdminService, body: Readonly<Record<string, unknown>>) => Promise<object>

/** All routes, by method and path below the one where the handler is mounted. `openapi.json` describes them. */
export const ROUTES: Readonly<Record<string, Route>> = {
  'GET /': file('index.html'),
  'GET /page.css': file('page.css'),
  'GET /page.js': file('page.js'),
  'GET /charts.js': file('charts.js'),
  'GET /member-table.js': file('member-table.js'),
  'GET /text.js': file('text.js'),
  'GET /uplot.js': file('uplot.js'),
  'GET /uplot.css': file('uplot.css'),
  'GET /openapi.json': file('openapi.json'),
  'GET /api/report': {
    permission: 'read',
    run: async ({ service, permissions }) => ({ ...(await service.report()), permissions }),
  },
  'GET /api/history': { permission: 'read', run: ({ service }) => service.history() },
  'GET /api/events': {
    permission: 'read',
    run: async ({ service, query }) => ({ events: await service.events(numberIn(query, 'limit')) }),
  },
  'GET /api/sessions': {
    permission: 'read',
    run: async ({ service, query, permissions }) => {
      const attributes = query.get('attributes') === 'true'
      if (attributes && !permissions.includes('attributes')) throw new RefusedRequest(403, 'You may not see attributes')
      return await service.sessions(sessionQuery(query, attributes))
    },
  },
  'GET /metrics': {
    permission: 'read',
    run: async ({ service, query }) => {
      const scope = query.get('scope') as NonNullable<MetricsOptions['scope']> | null
      const { type, text } = await metricsText(service, scope === null ? {} : { scope })
      return { type, bytes: new TextEncoder().encode(text) }
    },
  },
  'POST /api/end-session': act(async (service, { ref }) => {
    if (await service.endSession(ref as string)) return { ended: true }
    throw new RefusedRequest(404, 'There is no such session any more')
  }),
  'POST /api/end-user': act((service, { principal }) => service.endUser(principal as string)),
  'POST /api/drain': act(async (service, { member, graceMs, ifSafe = false }) => {
    await service.drain(member as string, {
      ifSafe: ifSafe as boolean,
      ...(graceMs !== undefined && { graceMs: graceMs as number }),
    })
    return { draining: true }
  }),
  'POST /api/weight': act(async (service, { member, weight }) => {
    await service.setWeight(member as string, weight as number)
    return { weight }
  }),
  'POST /api/rebalancing': act(async (service, { isOn }) => {
    await service.setRebalancing(isOn as boolean)
    return { isOn }
  }),
}

function file(name: string): Route {
  return { permission: 'read', run: () => pageFile(name) }
}

/** The service checks the values of the body. */
function act(run: Act): Route {
  return {
    permission: 'act',
    run: async ({ service, req }) => {
      checkOrigin(req)
      return await run(service, await readJson(req))
    },
  }
}

function sessionQuery(query: URLSearchParams, attributes: boolean): SessionQuery {
  const limit = numberIn(query, 'limit')
  const texts = ['ref', 'principal', 'idPrefix'].flatMap(name => {
    const value = query.get(name)
    return value === null || value === '' ? [] : [[name, value] as const]
  })
  return { ...Object.fromEntries(texts), attributes, ...(limit === undefined ? {} : { limit }) }
}

function numberIn(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name)
  return text === null ? undefined : Number(text)
}
