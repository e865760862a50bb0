import { Buffer } from 'node:buffer'
import type { IncomingMessage } from 'node:http'

const BODY_BYTES_MAX = 4_096

/** A request that gets a status other than 200, and a sentence that says why. */
export class RefusedRequest extends Error {
  readonly status: number
  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** A request as Connect, Express and others extend it. */
export interface AdminRequest extends IncomingMessage {
  /** The body, if a parser has read it. */
  readonly body?: unknown
  /** The URL before a router removed the path under which the handler is mounted. */
  readonly originalUrl?: string
}

/** Headers and body of a request in any framework. */
export interface RequestContent extends Pick<AdminRequest, 'headers' | 'body'>, AsyncIterable<Uint8Array> {}

/**
 * Refuses a request if it comes from a page of another web site. Browsers say in one of two headers where a request comes from.
 * Other programs send neither header, so their requests are accepted.
 *
 * @throws {RefusedRequest}
 */
export function checkOrigin({ headers }: RequestContent): void {
  const site = headers['sec-fetch-site']
  // Browsers send it over HTTPS and to localhost only.
  const isOwn = site === undefined ? isOwnOrigin(headers) : site === 'same-origin' || site === 'none'
  if (!isOwn) throw new RefusedRequest(403, 'This request comes from another web site, or a proxy changed its Host')
}

/**
 * Returns the JSON object in the body. Forms of other web sites cannot send this type.
 *
 * @throws {RefusedRequest}
 */
export async function readJson(
  req: RequestContent,
  bytesMax: number = BODY_BYTES_MAX,
): Promise<Readonly<Record<string, unknown>>> {
  if (!/^application\/json\s*(;|$)/i.test(req.headers['content-type'] ?? '')) {
    throw new RefusedRequest(415, 'The body must have the type application/json')
  }
  const value = req.body === undefined ? parse(await readText(req, bytesMax)) : req.body
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new RefusedRequest(400, 'The body must be a JSON object')
  }
  return value as Readonly<Record<string, unknown>>
}

function isOwnOrigin({ origin, host, 'x-forwarded-host': forwarded }: IncomingMessage['headers']): boolean {
  if (origin === undefined) return true
  // No other web site can set the header of a proxy: the browser would have to ask for permission, which is never given.
  return URL.canParse(origin) && [host, forwarded].includes(new URL(origin).host)
}

async function readText(req: RequestContent, bytesMax: number): Promise<string> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of req) {
    bytes += chunk.length
    if (bytes > bytesMax) throw new RefusedRequest(413, `The body must not exceed ${bytesMax} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    throw new RefusedRequest(400, 'The body is no valid JSON')
  }
}
