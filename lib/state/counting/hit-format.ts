/** Exact hits and their results as flat lists, which are the bodies of requests and replies. */
import { InvalidOptionError, ProtocolError } from '../../base/errors.js'
import { checkHit, type Operation, type WindowState, type WindowStep } from './windows.js'

/** The most hits in one request. With the longest keys, it then has about a megabyte. */
export const HITS_MAX = 256
const HIT_FIELDS = 6
const STATE_FIELDS = 4
/** A hit has the place of its kind in this list. 0 stands for an aligned window. */
const KINDS = [undefined, 'get', 'add', 'set', 'delete'] as const
const IS_ALIGNED = 8
/** In place of the length of a block, in a hit without a limit. */
const STOPS_AT_ZERO = 1

/** One call that a member asks the owner of its key to count. */
export interface Hit {
  readonly key: string
  readonly by: number
  readonly operation: Operation
  /** Whether it is a refund that does nothing unless the key has a hit. */
  readonly stopsAtZero?: boolean | undefined
}

/** The body of a request. */
export function encodeHits(hits: readonly Hit[]): unknown[] {
  const body: unknown[] = []
  for (const { key, by, operation, stopsAtZero } of hits) {
    const flag = stopsAtZero === true ? STOPS_AT_ZERO : null
    if (typeof operation === 'number') body.push(key, by, 0, operation, null, flag)
    else {
      const { kind, ms = 0, isAligned, block } = operation
      const code = KINDS.indexOf(kind) + (isAligned === true ? IS_ALIGNED : 0)
      body.push(
        key,
        by,
        code,
        ms,
        block === undefined ? null : Number(block.limit),
        block === undefined ? flag : (block.ms ?? null),
      )
    }
  }
  return body
}

/** @throws {ProtocolError} */
export function decodeHits(body: readonly unknown[]): Hit[] {
  if (body.length % HIT_FIELDS !== 0 || body.length > HIT_FIELDS * HITS_MAX) throw malformed()
  const hits: Hit[] = []
  for (let at = 0; at < body.length; at += HIT_FIELDS) {
    const [key, by, code, ms, limit, blockMs] = body.slice(at, at + HIT_FIELDS) as [string, ...number[]]
    if (typeof code !== 'number' || typeof ms !== 'number' || (limit !== null && typeof limit !== 'number'))
      throw malformed()
    const block = limit === null ? undefined : { limit, ms: blockMs ?? Number.NaN }
    const step = { kind: KINDS[code % IS_ALIGNED], ms, isAligned: code >= IS_ALIGNED, block } as WindowStep
    const operation = code === 0 ? ms : step
    try {
      checkHit(key, by, operation)
    } catch (error) {
      throw error instanceof InvalidOptionError ? malformed() : error
    }
    hits.push({
      key,
      by: by as number,
      operation,
      ...(limit === null && blockMs === STOPS_AT_ZERO && { stopsAtZero: true }),
    })
  }
  return hits
}

/** The states in the body of a reply, which is their concatenation. @throws {ProtocolError} */
export function decodeStates(body: readonly unknown[], count: number): WindowState[] {
  const isNumber = (value: unknown): boolean => Number.isFinite(value) || value === Infinity
  if (body.length !== STATE_FIELDS * count || !body.every(isNumber)) throw malformed()
  const states: WindowState[] = []
  for (let at = 0; at < body.length; at += STATE_FIELDS) states.push(body.slice(at, at + STATE_FIELDS) as WindowState)
  return states
}

function malformed(): ProtocolError {
  return new ProtocolError('Exact hits or their counts are malformed')
}
