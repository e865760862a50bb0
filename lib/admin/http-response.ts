import { Buffer } from 'node:buffer'
import createDebug from 'debug'
import { InvalidOptionError, TribelineError } from '../base/errors.js'
import { RefusedRequest, type RequestContent } from './admin-request.js'
import type { AdminService } from './admin-service.js'
import { DrainRefusedError } from './drain-check.js'
import { NoSuchName } from './keys/key-admin.js'
import type { PageFile } from './page-files.js'
import { type AdminPermission, ROUTES } from './routes.js'

const debug = createDebug('tribeline:admin')
const HEADERS: Readonly<Record<string, string>> = {
  'cache-control': 'no-store',
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
}

/** A request to the page or its routes, in any framework. */
interface HttpCall {
  readonly method: string | undefined
  /** Path and query. The path begins with `mountPath`. */
  readonly url: string | undefined
  /** As `url`, before a router shortened it. */
  readonly originalUrl?: string | undefined
  readonly mountPath: string
  /** Where a browser is sent below `mountPath/` to get the page. */
  readonly page: '' | 'index.html'
  readonly content: RequestContent
  authorize(): readonly AdminPermission[] | Promise<readonly AdminPermission[]>
}

interface HttpResponse {
  readonly status: number
  readonly headers: Record<string, string>
  readonly body: Uint8Array | undefined
}

/** A promise gives undefined if the cluster does not start. */
type Service = AdminService | Promise<AdminService | undefined>

/** Never rejects: an error becomes a status. */
export async function httpResponse(service: Service, call: HttpCall): Promise<HttpResponse> {
  const { status = 200, headers, type, bytes } = await responseTo(service, call).catch(refusal)
  return {
    status,
    headers: { ...HEADERS, ...headers, 'content-type': type, 'content-length': String(bytes.length) },
    body: call.method === 'HEAD' ? undefined : bytes,
  }
}

interface RouteResponse extends PageFile {
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
}

async function responseTo(starting: Service, call: HttpCall): Promise<RouteResponse> {
  const { mountPath } = call
  const [pathname, search] = cut(call.url)
  const permissions = await call.authorize()
  if (!Array.isArray(permissions)) throw new TypeError('authorize must return a list of permissions')
  const below =
    pathname === mountPath ? '/' : pathname.startsWith(`${mountPath}/`) ? pathname.slice(mountPath.length) : ''
  const [shownPath] = cut(call.originalUrl ?? call.url)
  // The links of the page are relative, because a proxy may show it under another path. They need a slash after that path.
  if (below === '/' && !shownPath.endsWith('/')) {
    const location = `./${shownPath.slice(shownPath.lastIndexOf('/') + 1)}/${call.page}`
    return { ...json({}), status: 308, headers: { location } }
  }
  const path = below === `/${call.page}` ? '/' : below
  const method = call.method === 'HEAD' ? 'GET' : call.method
  const route = ROUTES[`${method} ${path}`]
  if (!permissions.includes(route?.permission ?? 'read')) throw new RefusedRequest(403, 'You may not do this')
  if (route === undefined) {
    const allow = ['GET', 'POST'].filter(other => ROUTES[`${other} ${path}`] !== undefined)
    if (allow.length === 0) throw new RefusedRequest(404, 'There is nothing here')
    return { ...json({ error: `Use ${allow.join()}` }), status: 405, headers: { allow: allow.join() } }
  }
  const service = await starting
  if (service === undefined) throw new RefusedRequest(503, 'The cluster has not started')
  const response = await route.run({ service, req: call.content, query: new URLSearchParams(search), permissions })
  return 'bytes' in response ? (response as PageFile) : json(response)
}

function cut(url = '/'): [path: string, search: string] {
  const at = url.indexOf('?')
  return at < 0 ? [url, ''] : [url.slice(0, at), url.slice(at)]
}

function refusal(error: unknown): RouteResponse {
  const status = statusOf(error)
  if (status === 500) debug('a request failed: %o', error)
  // An unexpected error may reveal internals.
  const message = status === 500 ? 'The request failed. DEBUG=tribeline:admin tells why' : (error as Error).message
  return { ...json({ error: message }), status }
}

function statusOf(error: unknown): number {
  if (error instanceof RefusedRequest) return error.status
  if (error instanceof InvalidOptionError) return 400
  if (error instanceof NoSuchName) return 404
  if (error instanceof DrainRefusedError) return 409
  return error instanceof TribelineError ? 503 : 500
}

function json(value: object): PageFile {
  return { type: 'application/json', bytes: Buffer.from(JSON.stringify(value)) }
}
