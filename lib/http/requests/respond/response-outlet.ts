import type { ServerResponse } from 'node:http'
import { holdResponse } from './held-response.js'

/** Takes the place of two methods of a response. Their arguments may be changed. */
export interface ResponseHooks {
  writeHead(args: unknown[]): ServerResponse
  end(args: unknown[]): ServerResponse
}

/** The way out for a response, for the middleware and the stores. It calls the hooks in place of the methods that it has itself. */
export class ResponseOutlet implements ResponseHooks {
  /** Whether `end` was called and waits. The hook of later middleware may call it again meanwhile. */
  isEndHeld = false
  readonly #res: ServerResponse
  readonly #writeHead: ServerResponse['writeHead']
  readonly #end: ServerResponse['end']

  constructor(res: ServerResponse, hooks: ResponseHooks) {
    this.#res = res
    this.#writeHead = res.writeHead
    this.#end = res.end
    const writeHead = (...args: unknown[]) => hooks.writeHead(args)
    const end = (...args: unknown[]) => (this.isEndHeld ? res : hooks.end(args))
    res.writeHead = writeHead
    res.end = end
  }

  writeHead(args: unknown[]): ServerResponse {
    return Reflect.apply(this.#writeHead, this.#res, args) as ServerResponse
  }

  end(args: unknown[]): ServerResponse {
    return Reflect.apply(this.#end, this.#res, args) as ServerResponse
  }

  /** Holds the response until the returned function is called, which then calls `end`. Without that, the real end has run. */
  hold(end?: () => void): () => void {
    const release = holdResponse(this.#res)
    this.isEndHeld = end !== undefined
    return () => {
      this.isEndHeld = false
      release(end)
    }
  }
}
