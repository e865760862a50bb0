import { Buffer } from 'node:buffer'
import type { ServerResponse } from 'node:http'
import createDebug from 'debug'
import type { Channel } from '../channel/channel.js'
import { InvalidOptionError, TribelineError } from '../errors.js'
import { checkNames } from '../options.js'
import type { AdminHost } from './admin-host.js'
import { type AdminRequest, RefusedRequest } from './admin-request.js'
import { AdminService } from './admin-service.js'
import { DrainRefusedError } from './drain-check.js'
import type { PageFile } from './page-files.js'
import { type AdminPermission, ROUTES } from './routes.js'

/** Options of {@link adminHandler}. */
export interface AdminHandlerOptions {
  /**
   * Says what a request may do: an empty list for nothing. Required, because behind a load balancer all requests come from
   * one address, and nothing else tells an administrator from a visitor.
   */
  authorize(req: AdminRequest): readonly AdminPermission[] | Promise<readonly AdminPermission[]>
  /** The path below which the handler is mounted, if the server leaves it in `req.url`, such as `/admin`. Default: none. */
  readonly path?: string
  /**
   * What this member does if an administrator asks it to stop, such as `options => cluster.drain({ server,
   * ...options }).then(() => process.exit(0))`. Default: `cluster.drain`. The process then runs on, and cannot store
   * sessions.
   */
  readonly drain?: (options: { readonly graceMs?: number }) => Promise<unknown>
}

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

/**
 * Serves the page, the REST routes and the metrics of the whole cluster, for `node:http`, Connect and Express:
 *
 * ```ts
 * app.use('/admin', adminHandler(cluster, {
 *   authorize: req => (isAdministrator(req) ? ['read', 'act'] : []),
 * }))
 * ```
 *
 * A process that has only a channel can serve the page, too.
 *
 * @throws {InvalidOptionError} without `authorize`, for an unknown name, or for a value that is not allowed
 */
export function adminHandler(
  cluster: AdminHost | Channel,
  options: AdminHandlerOptions,
): (req: AdminRequest, res: ServerResponse) => void {
  checkNames(options, ['authorize', 'path', 'drain'])
  const { authorize, path = '', drain } = options
  if (typeof authorize !== 'function') throw new InvalidOptionError('authorize', 'a function', authorize)
  if (typeof path !== 'string' || !/^(\/[^/?#]+)*$/.test(path)) {
    throw new InvalidOptionError('path', "a path without a final '/', such as '/admin'", path)
  }
  const service = AdminService.of(cluster)
  if (drain !== undefined) service.onDrain(drain)
  return function handleAdmin(req, res) {
    answerTo(req, service, authorize, path)
      .catch(refusal)
      .then(answer => send(req, res, answer))
      .catch(error => {
        debug('a response failed: %o', error)
        res.destroy()
      })
  }
}

interface Answer extends PageFile {
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
}

async function answerTo(
  req: AdminRequest,
  service: AdminService,
  authorize: AdminHandlerOptions['authorize'],
  mountPath: string,
): Promise<Answer> {
  const [pathname, search] = cut(req.url)
  const permissions = await authorize(req)
  if (!Array.isArray(permissions)) throw new TypeError('authorize must return a list of permissions')
  const path =
    pathname === mountPath ? '/' : pathname.startsWith(`${mountPath}/`) ? pathname.slice(mountPath.length) : ''
  const [shownPath] = cut(req.originalUrl ?? req.url)
  // The links of the page are relative, because a proxy may show it under another path. They need a final slash in the address.
  if (path === '/' && !shownPath.endsWith('/')) {
    return { ...json({}), status: 308, headers: { location: `./${shownPath.slice(shownPath.lastIndexOf('/') + 1)}/` } }
  }
  const method = req.method === 'HEAD' ? 'GET' : req.method
  const route = ROUTES[`${method} ${path}`]
  if (!permissions.includes(route?.permission ?? 'read')) throw new RefusedRequest(403, 'You may not do this')
  if (route === undefined) {
    const allow = ['GET', 'POST'].filter(other => ROUTES[`${other} ${path}`] !== undefined)
    if (allow.length === 0) throw new RefusedRequest(404, 'There is nothing here')
    return { ...json({ error: `Use ${allow.join()}` }), status: 405, headers: { allow: allow.join() } }
  }
  const answer = await route.run({ service, req, query: new URLSearchParams(search), permissions })
  return 'bytes' in answer ? (answer as PageFile) : json(answer)
}

/** Path and query of a URL. */
function cut(url = '/'): [path: string, search: string] {
  const at = url.indexOf('?')
  return at < 0 ? [url, ''] : [url.slice(0, at), url.slice(at)]
}

function refusal(error: unknown): Answer {
  const status = statusOf(error)
  if (status === 500) debug('a request failed: %o', error)
  // An unexpected error may tell of things that are no business of the client.
  const message = status === 500 ? 'The request failed. DEBUG=tribeline:admin tells why' : (error as Error).message
  return { ...json({ error: message }), status }
}

function statusOf(error: unknown): number {
  if (error instanceof RefusedRequest) return error.status
  if (error instanceof InvalidOptionError) return 400
  if (error instanceof DrainRefusedError) return 409
  return error instanceof TribelineError ? 503 : 500
}

function json(value: object): PageFile {
  return { type: 'application/json', bytes: Buffer.from(JSON.stringify(value)) }
}

function send(req: AdminRequest, res: ServerResponse, { status = 200, headers, type, bytes }: Answer): void {
  res.writeHead(status, { ...HEADERS, ...headers, 'content-type': type, 'content-length': bytes.length })
  res.end(req.method === 'HEAD' ? undefined : bytes)
}
