import { InvalidOptionError } from '../../../base/errors.js'

/** Stores have these lifetimes by default, in seconds, and use them only for cookies without an expiry. */
const DEFAULTS = [3_600, 86_400, 1_209_600]

/** The options that decide when a session ends in the cluster. Times are in seconds. */
export interface OwnTimeouts {
  readonly ttl: number | undefined
  readonly maxInactiveInterval: number | undefined
}

/** The options of the middleware, as the application has written them. */
export interface GivenTimeouts extends Partial<OwnTimeouts> {
  readonly maxLifetime?: number | undefined
  readonly passive?: unknown
  readonly resave?: boolean | undefined
  readonly cookie?: unknown
}

interface Settings {
  readonly ttl?: unknown
  readonly expiration?: unknown
  readonly disableTouch?: unknown
}

/** `theirs`: the store's lifetime in seconds, or NaN. */
function settingsOf(store: object): Settings & { readonly theirs: number } {
  const { options, ...direct } = store as Settings & { readonly options?: Settings }
  const { ttl, expiration, disableTouch }: Settings = { ...options, ...direct }
  return { ttl, disableTouch, theirs: Number(typeof expiration === 'number' ? expiration / 1_000 : ttl) }
}

/** Throws an InvalidOptionError if sessions would certainly last longer than in the old store. */
export function refuseLongerTimeout(store: object, own: GivenTimeouts): void {
  const { theirs, disableTouch } = settingsOf(store)
  const isLonger = (seconds = 0): boolean => seconds <= 0 || seconds > theirs + 1
  // With `resave`, each request has written its session, and thereby extended it.
  if (disableTouch === true && !own.passive && own.resave !== true) {
    const expected =
      'true with migrate, because reads extend no session in the old store. If they should, remove its disableTouch'
    throw new InvalidOptionError('passive', expected, own.passive)
  }
  // Stores differ in whether their lifetime also limits a cookie with a `maxAge`.
  if (own.ttl === undefined || typeof own.cookie === 'function' || Object(own.cookie).maxAge || !(theirs > 0)) return
  if ([own.ttl, own.maxInactiveInterval, own.maxLifetime].every(isLonger)) {
    const expected = `at most ${theirs} with migrate, as in the old store. For longer sessions, raise that store's timeout too`
    throw new InvalidOptionError('ttl', expected, own.ttl)
  }
}

/** Says why sessions may last longer than in the old store, and what keeps their timeout. Undefined if nothing shows that. */
export function longerTimeout(store: object, own: OwnTimeouts, maxAge: number | undefined): string | undefined {
  const { ttl, theirs } = settingsOf(store)
  const ours = Math.min(maxAge ?? own.ttl ?? 0, own.maxInactiveInterval ?? Infinity)
  const isShorter = (seconds: number | undefined = 0): boolean => seconds > 0 && seconds + 1 < ours
  const keep = (seconds: number | string): string =>
    `Idle sessions will last ${ours} s. If the old store ends them sooner, set maxInactiveInterval: ${seconds} beside migrate`
  if (isShorter(own.ttl))
    return `ttl is shorter than cookie.maxAge, but applies only to cookies without one. ${keep(Number(own.ttl))}`
  if (isShorter(theirs) && (maxAge === undefined || !DEFAULTS.includes(theirs)))
    return `The old store has a ttl of ${theirs} s. ${keep(theirs)}`
  if (typeof ttl === 'function' && own.maxInactiveInterval === undefined)
    return `The old store has a ttl function. ${keep('SECONDS')}`
  return undefined
}
