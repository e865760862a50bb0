import type { IncomingMessage } from 'node:http'
import { ServerSocket } from '../../base/runtime/node-socket.js'
import type { AjpInfo } from './ajp-info.js'
import type { ForwardRequest } from './forward-request.js'

const REMOTE_PORT = 'AJP_REMOTE_PORT'
const LOCAL_ADDRESS = 'AJP_LOCAL_ADDR'
const SSL_PROTOCOL = 'AJP_SSL_PROTOCOL'
const ACTIVATION = 'JK_LB_ACTIVATION'
/** Attributes that have a property of their own in {@link AjpInfo}. */
const KNOWN: ReadonlySet<string> = new Set([REMOTE_PORT, LOCAL_ADDRESS, SSL_PROTOCOL, ACTIVATION])
const ACTIVATIONS: { readonly [code: string]: AjpInfo['activation'] } = {
  ACT: 'active',
  DIS: 'disabled',
  STP: 'stopped',
}

/** `req.socket` of a request that came over AJP. Its addresses and `encrypted` are those of the web server's client. */
export class AjpSocket extends ServerSocket {
  readonly ajp: AjpInfo

  /** `allowed`: names of further attributes that the application may see. */
  constructor(request: ForwardRequest, allowed: RegExp | undefined) {
    const ajp = infoOf(request, allowed)
    const { remoteAddress, remotePort, localAddress, serverPort, isSecure } = ajp
    super({ remoteAddress, remotePort, localAddress, localPort: serverPort, encrypted: isSecure })
    this.ajp = ajp
  }
}

/** What the web server said about a request that came over AJP. Undefined for other requests. */
export function ajpOf(req: IncomingMessage): AjpInfo | undefined {
  return req.socket instanceof AjpSocket ? req.socket.ajp : undefined
}

function infoOf(request: ForwardRequest, allowed: RegExp | undefined): AjpInfo {
  const { method: _method, uri: _uri, query: _query, headers: _headers, secret: _secret, ...info } = request
  const { attributes } = info
  const port = attributes.get(REMOTE_PORT)
  return {
    ...info,
    remotePort: port !== undefined && /^\d{1,5}$/.test(port) ? Number(port) : undefined,
    localAddress: attributes.get(LOCAL_ADDRESS),
    activation: ACTIVATIONS[attributes.get(ACTIVATION) ?? ''],
    tls: { protocol: attributes.get(SSL_PROTOCOL), ...info.tls },
    attributes: new Map([...attributes].filter(([name]) => !KNOWN.has(name) && allowed?.test(name))),
  }
}
