import { METHODS as KNOWN_METHODS } from 'node:http'
import type { ForwardRequest } from './forward-request.js'

/** Headers that concern one connection, and not the message (RFC 9110, 7.6.1). */
const HOP_BY_HOP: ReadonlySet<string> = new Set([
  ...['connection', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'transfer-encoding', 'upgrade'],
  'http2-settings',
])
/** Methods whose requests need no `Content-Length` if they have no body. */
const BODILESS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE'])

/** The head of an HTTP/1.1 request. */
export interface HttpHead {
  readonly method: string
  readonly path: string
  /** Names and values in turn. */
  readonly headers: readonly string[]
  /** Length of the body. Undefined: unknown until it ends. */
  readonly bodyBytes: number | undefined
}

/** Status of a refused request. */
type Refusal = 400 | 501

/**
 * Whether only the web server knows if the request has a body, because no header gives a length or an encoding. A
 * filter of the web server may change the length (mod_jk: `JK_IGNORE_CL`).
 */
export function mayHaveBody({ method, headers }: ForwardRequest): boolean {
  if (valuesOf(headers, 'content-length').length > 0 || valuesOf(headers, 'transfer-encoding').length > 0) return false
  return !BODILESS.has(method) || valuesOf(headers, 'content-type').length > 0
}

/** Translates a forwarded request to HTTP. `hasBody`: a body has begun to arrive although no header announces one. */
export function httpHead(request: ForwardRequest, hasBody = false): HttpHead | Refusal {
  const { method, query } = request
  if (!KNOWN_METHODS.includes(method) || method === 'CONNECT') return 501
  // The query is separate, so these characters in the path were encoded, and the web server has decoded them.
  const uri = printable(request.uri).replaceAll('?', '%3F').replaceAll('#', '%23')
  if (!uri.startsWith('/') && !(uri === '*' && method === 'OPTIONS')) return 400
  const lengths = valuesOf(request.headers, 'content-length')
  const encodings = valuesOf(request.headers, 'transfer-encoding')
  const isChunked = hasBody || encodings.length > 0
  if (encodings.length > 0 && (lengths.length > 0 || encodings.join().trim().toLowerCase() !== 'chunked')) return 400
  const [length = '0'] = lengths
  if (!/^\d{1,15}$/.test(length) || lengths.some(other => other !== length)) return 400
  const headers = endToEnd(request.headers)
  if (valuesOf(headers, 'host').length === 0) headers.push('Host', authority(request))
  if (isChunked) headers.push('Transfer-Encoding', 'chunked')
  else if (lengths.length === 0 && !BODILESS.has(method)) headers.push('Content-Length', '0')
  headers.push('Connection', 'close')
  return {
    method,
    path: query === undefined || query === '' ? uri : `${uri}?${printable(query)}`,
    headers,
    bodyBytes: isChunked ? undefined : Number(length),
  }
}

/** The headers without those of the connection: names and values in turn. */
export function endToEnd(headers: readonly string[]): string[] {
  const named = valuesOf(headers, 'connection').flatMap(value => value.toLowerCase().split(/[ \t]*,[ \t]*/))
  const kept: string[] = []
  for (let at = 0; at < headers.length; at += 2) {
    const name = headers[at] as string
    const lower = name.toLowerCase()
    // A client must not remove the headers that HTTP needs to find the end of the message.
    const isNamed = named.includes(lower) && lower !== 'content-length' && lower !== 'host'
    if (!HOP_BY_HOP.has(lower) && !isNamed) kept.push(name, headers[at + 1] as string)
  }
  return kept
}

/** Encodes characters that a path may not have. With some settings, mod_jk forwards them decoded. */
function printable(text: string): string {
  return text.replace(/[^!-~]/g, byte => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)
}

function valuesOf(headers: readonly string[], name: string): string[] {
  return headers.filter((_, index) => index % 2 === 1 && headers[index - 1]?.toLowerCase() === name)
}

function authority({ serverName, serverPort, isSecure }: ForwardRequest): string {
  const host = serverName.includes(':') && !serverName.startsWith('[') ? `[${serverName}]` : serverName
  return serverPort === (isSecure ? 443 : 80) ? host : `${host}:${serverPort}`
}
