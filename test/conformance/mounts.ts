import type { ExecutionContext } from 'ava'
import type { Lazy } from '../../lib/base/collections/lazy.js'
import type { PrincipalOf } from '../../lib/http/index.js'
import type { SessionHost } from '../../lib/http/requests/session-host.js'
import { SID, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { call, serveDropIn } from './drop-in.js'
import { type Bag, libraries } from './session-libraries.js'

interface MountOptions {
  readonly cluster: Lazy<SessionHost>
  readonly principalOf?: PrincipalOf
  readonly catchUpMs?: number
}

/** `current` returns the session after `regenerate`. */
export type Midway = (url: string, session: Bag, current: () => Bag) => unknown

/** One way to mount sessions, with `rolling`. `/?name=JSON` sets attributes, and each response shows `cart`. */
export interface Mount {
  readonly name: string
  readonly cookie: string
  /** Whether it is another library with our store. Then a path with `/end` ends the session. */
  readonly hasStore?: boolean
  /** `midway` runs after the session is loaded. Returns the port. */
  serve(t: ExecutionContext, options: MountOptions, midway?: Midway): Promise<number>
}

async function handle(url: string, current: () => Bag, midway?: Midway): Promise<unknown> {
  const session = current()
  for (const [name, value] of new URL(url, 'http://shop').searchParams) session[name] = JSON.parse(value)
  const { cart } = session
  await midway?.(url, session, current)
  return { cart }
}

/** `mount`: its name. */
export function regenerate(session: Bag, mount: string): Promise<unknown> {
  return mount === 'koa-session' ? (session.regenerate as () => Promise<void>)() : call(session, 'regenerate')
}

const OURS = { secret, rolling: true, onError() {} }

export const mounts: readonly Mount[] = [
  ...adapters.map(
    (adapter): Mount => ({
      name: adapter.name,
      cookie: SID,
      serve: (t, options, midway) =>
        adapter.serve(t, { ...OURS, ...options } as never, async visit =>
          JSON.stringify(await handle(visit.url, () => visit.session, midway)),
        ),
    }),
  ),
  {
    name: 'tribeline/express-session',
    cookie: 'connect.sid',
    serve: (t, options, midway) =>
      serveDropIn(t, { ...OURS, ...options } as never, req => handle(req.url, () => req.session as never, midway)),
  },
  ...libraries.map(
    (library): Mount => ({
      name: library.name,
      cookie: library.cookie,
      hasStore: true,
      serve: (t, { cluster, ...storing }, midway) =>
        library.serve(
          t,
          cluster,
          (url, _bag, _isStale, current) =>
            handle(url, current, midway).then(() => (url.includes('/end') ? 'end' : undefined)),
          { rolling: true, saveUninitialized: false, cookie: { maxAge: 3_600_000, secure: false } },
          storing,
          { cluster },
        ),
    }),
  ),
]
