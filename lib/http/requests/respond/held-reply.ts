import type { FastifyReply } from 'fastify'
import { holdResponse } from './held-response.js'

/** Holds a reply until the returned function is called. Fastify has its own list of headers, which is fixed too. */
export function holdReply(reply: FastifyReply): (send: () => void) => void {
  const release = holdResponse(reply.raw)
  const headers = reply.getHeaders()
  // Fastify adds further cookies to the same list.
  if (Array.isArray(headers['set-cookie'])) headers['set-cookie'] = [...headers['set-cookie']]
  return send =>
    release(() => {
      const now = reply.getHeaders()
      for (const name in { ...headers, ...now }) {
        if (now[name] === headers[name]) continue
        reply.removeHeader(name)
        if (headers[name] !== undefined) reply.header(name, headers[name])
      }
      send()
    })
}
