import { brand } from './library-copies.js'

/** Base class of every error of this library. Test `code`, never the message: messages may change. */
export class TribelineError extends Error {
  /** Identifies the kind of error, in capitals. It does not change between versions. */
  readonly code: string
  /** Whether the same call may succeed later without a change by the caller. */
  readonly retriable: boolean

  /** @internal */
  constructor(code: string, message: string, options: { retriable?: boolean; cause?: unknown } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = new.target.name
    this.code = code
    this.retriable = options.retriable ?? false
  }
}

/** The codes with which a secret or certificate fails that an agent has not written or mounted yet. */
const UNREADABLE_FILE = /\bE(NOENT|ACCES|PERM|IO|STALE|BUSY|[MN]FILE)\b/

/** An option has an unknown name, a wrong value, or contradicts another option. The call has done nothing. */
export class InvalidOptionError extends TribelineError {
  /** The option's full name, such as `membership.dropTime`. */
  readonly option: string
  /** @internal */
  constructor(option: string, expected: string, got: unknown) {
    const name = withoutPassword(option)
    const text = describe(got)
    super('INVALID_OPTION', `Option ${name} must be ${withoutPassword(expected)}; got ${text}`, {
      retriable: UNREADABLE_FILE.test(text),
    })
    this.option = name
  }
}

/** The object's state does not allow this call. Example: sending on a channel that was stopped. */
export class InvalidStateError extends TribelineError {
  /** @internal */
  constructor(expected: string, actual: string) {
    super('INVALID_STATE', `Expected ${expected}, but it is ${actual}`)
  }
}

/** This member cannot listen: no port is free, or the address or multicast interface is not one of this host. */
export class ListenError extends TribelineError {
  /** @internal */
  constructor(what: string, cause?: unknown) {
    super('LISTEN_FAILED', what, { cause, retriable: true })
  }
}

/** A message or a value is too large, or is nested too deeply. Nothing was sent or changed. */
export class MessageTooLargeError extends TribelineError {
  /** @internal */
  readonly unit: string
  /** @internal */
  readonly limit: number
  /** `size` is undefined if the work has stopped at the limit. @internal */
  constructor(what: string, size: number | undefined, limit: number, unit = 'bytes') {
    const excess =
      size === undefined ? `exceeds the limit of ${limit} ${unit}` : `has ${size} ${unit}; the limit is ${limit}`
    super('MESSAGE_TOO_LARGE', `${what} ${excess}`)
    this.unit = unit
    this.limit = limit
  }
}

/**
 * Bytes cannot be decoded. `Session.get` throws this error, and the event `listenerError` of a ReplicatedMap has it.
 * Bad messages from the network are counted and dropped instead.
 */
export class ProtocolError extends TribelineError {
  /** @internal */
  constructor(reason: string) {
    super('PROTOCOL', reason)
  }
}

/** The session was invalidated or has expired. */
export class SessionInvalidError extends TribelineError {
  /** @internal */
  constructor(id: string) {
    super('SESSION_INVALID', `Session ${id.slice(0, 6)}… is no longer valid`)
  }
}

/** The `reason` of {@link Session.signal} after the session has ended. No method throws this error. */
export class SessionEndedError extends TribelineError {
  /** Why the session ended; see {@link SessionWhy}. */
  readonly why: string
  /** @internal */
  constructor(why: string) {
    super('SESSION_ENDED', `The session has ended (${why})`)
    this.why = why
  }
}

/** The principal has as many sessions as allowed, and the policy is `refuse`. The session is unchanged. */
export class LoginRefusedError extends TribelineError {
  /** The number of sessions that the principal may have. */
  readonly maxSessions: number
  /** @internal */
  constructor(maxSessions: number) {
    const remedy = 'A session counts even if its browser has lost the cookie. To end the others, call users.endAll'
    super('LOGIN_REFUSED', `The principal already has the maximum number of sessions (${maxSessions}). ${remedy}`, {
      retriable: true,
    })
    this.maxSessions = maxSessions
  }
}

/** The session was opened with `readOnly`, and the caller tried to change it. Nothing was changed. */
export class SessionReadOnlyError extends TribelineError {
  /** @internal */
  constructor(id: string) {
    super('SESSION_READ_ONLY', `Session ${id.slice(0, 6)}… is open for reading only`)
  }
}

/**
 * The session cannot be read or written now: no owner has responded, a database has refused the write, or there is no room for a new
 * session. Web frameworks respond with the status of this error.
 */
export class SessionUnavailableError extends TribelineError {
  /** 503. Express and Koa read this name, Fastify the other one. */
  readonly status: number = 503
  readonly statusCode: number = 503
  /** Keeps the message from clients. NestJS uses the status only of errors that have this property. @internal */
  readonly expose: boolean = false
  /** Express adds them to its response. */
  readonly headers: Readonly<Record<string, string>> = { 'Retry-After': '1' }
  /** `full`: there is no room for a new session. @internal */
  readonly reason: 'full' | undefined
  /** @internal */
  constructor(
    message = 'The servers that store the session have not responded in time, or have refused the change',
    reason?: 'full',
  ) {
    super('SESSION_UNAVAILABLE', message, { retriable: true })
    this.reason = reason
  }
}

/** The codec cannot encode the value of a session attribute; see `cause`. Nothing of this commit was written. */
export class SessionValueError extends TribelineError {
  /** Name of the attribute. */
  readonly attribute: string
  /** @internal */
  constructor(attribute: string, cause: unknown) {
    const why = cause instanceof Error ? cause.message : String(cause)
    super('SESSION_VALUE', `The session attribute ${JSON.stringify(attribute)} cannot be stored: ${why}`, { cause })
    this.attribute = attribute
  }
}

/**
 * This process was paused between reading and writing a session, and other members changed the same attributes. Nothing
 * of this commit was written. Load the session again and repeat the change.
 */
export class SessionOvertakenError extends TribelineError {
  /** The attributes that both sides changed. */
  readonly names: readonly string[]
  /** @internal */
  constructor(id: string, names: readonly string[]) {
    super(
      'SESSION_OVERTAKEN',
      `Session ${id.slice(0, 6)}… was changed by another member while this process was paused`,
      {
        retriable: true,
      },
    )
    this.names = names
  }
}

brand({
  TribelineError,
  InvalidOptionError,
  InvalidStateError,
  ListenError,
  MessageTooLargeError,
  ProtocolError,
  SessionInvalidError,
  SessionEndedError,
  LoginRefusedError,
  SessionReadOnlyError,
  SessionUnavailableError,
  SessionValueError,
  SessionOvertakenError,
})

/**
 * Shortens a URL to its scheme, because errors are logged. `URL.parse` would not do: a password may have unescaped characters, or be in
 * the query, and a list of addresses is split at commas before it is checked.
 */
function withoutPassword(text: string): string {
  return text.replace(/(?<!file):\/\/(.*@)?\S*/s, '://…')
}

function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(withoutPassword(value).replace(/(?<=^.{80}).+/s, '…'))
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'an array' : 'an object'
  return String(value)
}
