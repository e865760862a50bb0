import { accepted, wholeNumber } from '../base/options.js'
import { checkOrigin, RefusedRequest, type RequestContent, readJson } from './admin-request.js'
import type { AdminService, SessionList } from './admin-service.js'
import { deleteKeys, findKeys, type GivenName, readKey } from './keys/key-admin.js'
import type { KeyFilter } from './keys/key-requests.js'
import { type MetricsOptions, metricsText } from './metrics.js'
import { type PageFile, pageFile } from './page-files.js'
import { checkedRequest, idPrefixOf } from './request-rules.js'
import type { SessionQuery } from './requests.js'
import { SHOWN_MAX } from './session-search.js'

/**
 * What a request may do. `read`: see members, metrics, events and sessions without their values. `attributes`: also see what
 * is in sessions, and search by more of an id than is shown, which can reveal it. `keys`: search the keys of maps, counters and presence,
 * and see their values. `act`: end sessions, log out users, drain members, and together with `keys` delete keys.
 */
export type AdminPermission = 'read' | 'attributes' | 'keys' | 'act'

const KEYS_LIMIT = wholeNumber(50, 1, 500)
/** The longest key fits into it, even if JSON escapes each character. */
const KEYS_BODY_BYTES_MAX = 200_000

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
  'GET /views.js': file('views.js'),
  'GET /health.js': file('health.js'),
  'GET /overview.js': file('overview.js'),
  'GET /sessions.js': file('sessions.js'),
  'GET /events.js': file('events.js'),
  'GET /charts.js': file('charts.js'),
  'GET /member-table.js': file('member-table.js'),
  'GET /keys.js': file('keys.js'),
  'GET /actions.js': file('actions.js'),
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
      if (permissions.includes('attributes')) return await service.sessions(sessionQuery(query, attributes))
      if (attributes) throw new RefusedRequest(403, 'You may not see attributes')
      return await byShownId(service, sessionQuery(query, false))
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
  'POST /api/find-keys': withKeys((service, { name, kind, match, largest, limit = 50 }) =>
    findKeys(
      service,
      { name, kind } as GivenName,
      { match, largest, limit: accepted(KEYS_LIMIT, limit, 'limit') } as KeyFilter,
    ),
  ),
  'POST /api/read-key': withKeys(async (service, { name, kind, key }) => {
    const found = await readKey(service, { name, kind } as GivenName, key as string)
    if (found.items.length === 0) throw new RefusedRequest(404, 'There is no such key any more')
    return found
  }),
  'POST /api/delete-keys': withKeys(async (service, { name, kind, keys }) => {
    const checked = checkedRequest('deleteKeys', { name, kind: kind ?? 'map', keys })
    const change = await deleteKeys(service, { name, kind } as GivenName, checked.keys)
    if (change.deleted === 0 && change.ambiguous !== undefined)
      throw new RefusedRequest(400, 'Several keys have this name. Use the field exact of find-keys')
    if (change.deleted === 0) throw new RefusedRequest(404, 'There is no such key any more')
    return change
  }, 'act'),
  'POST /api/drain': act(async (service, { member, graceMs, ifSafe = true }) => {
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

/** Keys can be secrets and URLs are logged, so even a search is a POST. */
function withKeys(run: Act, further: AdminPermission = 'keys'): Route {
  return {
    permission: 'keys',
    run: async ({ service, req, permissions }) => {
      if (!permissions.includes(further)) throw new RefusedRequest(403, 'You may not do this')
      checkOrigin(req)
      return await run(service, await readJson(req, KEYS_BODY_BYTES_MAX))
    },
  }
}

/**
 * Searches only by the part of an id that the list shows. Otherwise each search would confirm one more character. The members do not
 * apply this rule, because they also respond to the commands.
 */
async function byShownId(service: AdminService, query: SessionQuery): Promise<SessionList> {
  const idPrefix = idPrefixOf(query)
  if (idPrefix.length > SHOWN_MAX)
    throw new RefusedRequest(
      403,
      `Search by at most ${SHOWN_MAX} characters of an id. More need the permission attributes`,
    )
  const list = await service.sessions(query)
  // Less is shown of a short id.
  return { ...list, sessions: list.sessions.filter(({ id }) => id.slice(0, -1).startsWith(idPrefix)) }
}

function sessionQuery(query: URLSearchParams, attributes: boolean): SessionQuery {
  const limit = numberIn(query, 'limit')
  const texts = ['ref', 'principal', 'idPrefix'].flatMap(name => {
    const value = query.get(name)
    return value === null || value === '' ? [] : [[name, value] as const]
  })
  return {
    ...Object.fromEntries(texts),
    attributes,
    largest: query.get('largest') === 'true',
    ...(limit === undefined ? {} : { limit }),
  }
}

function numberIn(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name)
  return text === null ? undefined : Number(text)
}
