import type { Cluster, TrackedEntry } from '../../lib/index.js'
import type { Library } from './builds.js'
import type { Scenario } from './scenarios.js'

const HOUR_MS = 3_600_000
const HANDLER_MS = 300
const POINTS = 1_000_000

type Value = readonly [version: number, padding: string]

/** What a part gets on one member. */
export interface Host {
  readonly library: Library
  readonly cluster: Cluster
  /** Gives values their size. Limiters have no values. */
  readonly padding: string
  /** Whether each call makes a new store, with its key as the prefix. */
  readonly hasPrefixes: boolean
  /** The session id of each key, shared by all members. */
  readonly cookies: Map<string, string>
  sleep(ms: number): Promise<void>
}

/** One member's use of a part, reduced to a number for each key. An absent key is 0. */
export interface Application {
  /** A read of 0 is a miss, and so never stale. */
  readonly mayMiss?: true
  /** Only its first writer can change a key, and the key ends with that member. */
  readonly ownsKeys?: true
  /** Resolves to the number that reads must give from now on. */
  write(key: string, version: number, previous: number): Promise<number>
  remove(key: string): Promise<unknown>
  /** Undefined if the application has no copy, or has been told to drop it. */
  read(key: string): Promise<number | undefined>
  /** Begins a request, and returns the function that ends it with a write. */
  begin?(key: string): Promise<() => Promise<unknown>>
}

function sessions({ cluster: { sessions }, cookies, padding }: Host): Application {
  const open = async (key: string): Promise<ReturnType<typeof sessions.find>> => {
    await sessions.whenFresh()
    const session = sessions.find(cookies.get(key)!)
    session?.touch()
    return session
  }
  const write = async (key: string, version: number): Promise<number> => {
    if (!cookies.has(key)) cookies.set(key, sessions.create({ attributes: [['user', key]] }).id)
    await sessions.commit((await open(key))!.set('value', [version, padding]))
    return version
  }
  return {
    write,
    remove: key => write(key, 0),
    read: async key => ((await open(key))?.get('value') as Value | undefined)?.[0] ?? 0,
    async begin(key) {
      const session = await open(key)
      return async () => {
        await sessions.whenFresh()
        await sessions.commit(session!.set('value', [0, '']))
      }
    },
  }
}

/** The store for a key. The first one is made at once, as applications do at their start. */
function storesOf<Store>({ hasPrefixes }: Host, make: (prefix?: string) => Store): (key: string) => Store {
  const first = make()
  return key => (hasPrefixes ? make(key) : first)
}

function keyv(host: Host): Application {
  const { library, cluster, padding } = host
  const store = storesOf(host, namespace => Object.assign(new library.KeyvTribeline({ cluster }), { namespace }))
  return {
    mayMiss: true,
    write: (key, version) =>
      store(key)
        .set(key, `${version} ${padding}`, HOUR_MS)
        .then(() => version),
    remove: key => store(key).delete(key),
    read: async key => Number.parseInt((await store(key).get<string>(key)) ?? '0', 10),
  }
}

function rateLimit({ library, cluster }: Host): Application {
  const store = new library.RateLimitStore({ cluster, prefix: 'hits', exact: false, window: 'aligned' })
  store.init({ windowMs: 366 * 24 * HOUR_MS })
  return {
    write: (key, _version, previous) => store.increment(key).then(() => previous + 1),
    remove: key => store.resetKey(key),
    read: async key => (await store.get(key))?.totalHits ?? 0,
  }
}

/** A client is blocked at its second request, and again at each further one. */
function flexible(host: Host): Application {
  const options = { cluster: host.cluster, points: POINTS, duration: 3_600 }
  const limiter = storesOf(
    host,
    (keyPrefix = 'rlflx') => new host.library.RateLimiterTribeline({ ...options, keyPrefix }),
  )
  return {
    async write(key, _version, previous) {
      await limiter(key).penalty(key)
      if (previous === 0) return 1
      await limiter(key).block(key, 3_600)
      return POINTS + 1
    },
    remove: key => limiter(key).delete(key),
    read: async key => (await limiter(key).get(key))?.consumedPoints ?? 0,
  }
}

function presence({ cluster, padding }: Host): Application {
  const online = cluster.presence<Value>('online')
  const tracked = new Map<string, TrackedEntry<Value>>()
  return {
    ownsKeys: true,
    async write(key, version) {
      if (tracked.has(key)) tracked.get(key)!.update([version, padding])
      else tracked.set(key, online.track(key, [version, padding]))
      return version
    },
    async remove(key) {
      tracked.get(key)?.end()
      tracked.delete(key)
    },
    read: key => online.ready.then(() => online.list(key)[0]?.value[0] ?? 0),
  }
}

/** Messages update a local cache, and a gap empties it. */
function pubsub({ cluster, padding }: Host): Application {
  const bus = cluster.channel.pubsub<readonly [key: string, ...Value]>('cache')
  const cache = new Map<string, number>()
  bus.on('gap', () => cache.clear())
  bus.subscribe('change', ([key, version]) => cache.set(key, version))
  const write = async (key: string, version: number): Promise<number> => {
    bus.publish('change', [key, version, padding])
    return version
  }
  return { ownsKeys: true, write, remove: key => write(key, 0), read: async key => cache.get(key) }
}

/** A write is a slow call that returns ten values, and the others are small calls. All go to the next member by name. */
function rpc({ cluster, padding, sleep }: Host): Application {
  const slow = cluster.channel.rpc<string, string>('slow', () => sleep(HANDLER_MS).then(() => padding.repeat(10)))
  const small = cluster.channel.rpc<string, string>('small', key => key)
  const call = async (channel: typeof slow, key: string): Promise<undefined> => {
    const others = cluster.members.toSorted((one, other) => one.name.localeCompare(other.name))
    await channel.call(others.find(({ name }) => name > cluster.name) ?? others[0]!, key)
  }
  return { write: key => call(slow, key).then(() => 0), remove: key => call(small, key), read: key => call(small, key) }
}

/** Opens each part on one member. */
export const APPLICATIONS: Record<Scenario['part'], (host: Host) => Application> = {
  sessions,
  keyv,
  'rate-limit': rateLimit,
  flexible,
  presence,
  pubsub,
  rpc,
}
