import type { RequestListener } from 'node:http'
import { beforeHeaders } from '../../lib/http/requests/respond/node-headers.js'

/** The header `Cache-Control` that a test asks for with `x-cache`. The servers set it as late as their framework allows. */
export function wantedCaching(headers: Readonly<Record<string, unknown>>): Record<string, string> {
  const wanted = headers['x-cache']
  return typeof wanted === 'string' ? { 'Cache-Control': wanted } : {}
}

/** Sets it in a hook that runs after those of all middleware. */
export function withWantedCaching(listener: RequestListener): RequestListener {
  return (req, res) => {
    for (const [name, value] of Object.entries(wantedCaching(req.headers)))
      beforeHeaders(res, () => res.setHeader(name, value))
    listener(req, res)
  }
}
