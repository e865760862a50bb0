import type { GateRequest } from '../../lib/http/requests/admit/admission.js'

/** A request with nothing but cookies. */
export function gateRequest(cookie?: string): GateRequest<undefined> {
  return {
    request: undefined,
    method: 'GET',
    url: '/',
    isSecure: false,
    isGone: false,
    header: name => (name === 'cookie' ? cookie : undefined),
  }
}
