import { InvalidOptionError } from '../base/errors.js'
import { custom, flag, type OptionRule, oneOf, pick, text, wholeNumber } from '../base/options.js'
import { NAME_RULE } from '../channel/application-topics.js'
import { PRINCIPAL_BYTES_MAX } from '../sessions/session/principal.js'
import { KEY_LENGTH_MAX, KEYS_MAX, NAME_LENGTH_MAX } from './keys/key-requests.js'
import type { AdminQuestions, QuestionName, SessionQuery } from './requests.js'

const PRINCIPAL = text('', /^.{1,256}$/s, `1 to ${PRINCIPAL_BYTES_MAX} bytes`)
const REF = text('', /^[^\s#]{1,96}#\d{1,16}$/, 'the ref of a listed session')
const GLOB = text('', /^.{0,256}$/su, 'a glob of up to 256 characters')
const KEY = custom(
  '',
  `a string of up to ${KEY_LENGTH_MAX} characters`,
  key => typeof key === 'string' && key.length <= NAME_LENGTH_MAX,
)
const KEYS_NAME = {
  kind: oneOf('map', 'map', 'counters', 'presence'),
  name: NAME_RULE,
  prefixes: custom([], `a list of 1 to ${KEYS_MAX} strings`, areKeys),
}
const TASK = wholeNumber(0, 0, 2 ** 32)
const WRITTEN_MAX = 4_096
const LIMIT = 50
/** The most sessions that can be listed. */
export const LIMIT_MAX = 500
/** Decoding attributes takes time. */
const WITH_ATTRIBUTES_MAX = 20

const RULES: { readonly [Name in QuestionName]: Readonly<Record<string, OptionRule<unknown>>> } = {
  status: { checksForeign: flag(false) },
  behind: { written: custom([], 'a list of origins and numbers', isWritten) },
  sessions: {
    ref: REF,
    principal: PRINCIPAL,
    idPrefix: text('', /^.{0,512}$/s, 'up to 512 characters'),
    attributes: flag(false),
    largest: flag(false),
    checksPrincipals: flag(false),
    limit: wholeNumber(LIMIT, 1, LIMIT_MAX),
  },
  events: { limit: wholeNumber(50, 1, 200) },
  history: {},
  endSession: { ref: REF },
  endUser: { principal: PRINCIPAL },
  drain: { graceMs: wholeNumber(5_000, 0, 600_000) },
  setWeight: { weight: wholeNumber(1, 0, 1_000) },
  setRebalancing: { isOn: flag(true) },
  endAllSessions: { task: TASK },
  progress: { task: TASK },
  keyPrefixes: KEYS_NAME,
  findKeys: {
    ...KEYS_NAME,
    match: GLOB,
    largest: flag(false),
    limit: wholeNumber(KEYS_MAX, 1, KEYS_MAX),
    from: wholeNumber(0, 0, 2 ** 31),
  },
  readKey: { ...KEYS_NAME, key: KEY },
  deleteKeys: { ...KEYS_NAME, keys: custom([], `a list of 1 to ${KEYS_MAX} keys, each ${KEY.expected}`, areKeys) },
  clearKeys: { ...KEYS_NAME, match: GLOB, task: TASK },
  hideKeys: KEYS_NAME,
  watchMessages: { name: NAME_RULE, subject: GLOB, id: wholeNumber(0, 0, Number.MAX_SAFE_INTEGER) },
}

const REQUIRED: { readonly [Name in QuestionName]?: readonly string[] } = {
  behind: ['written'],
  endSession: ['ref'],
  endUser: ['principal'],
  setWeight: ['weight'],
  setRebalancing: ['isOn'],
  keyPrefixes: ['kind', 'name'],
  findKeys: ['kind', 'name'],
  readKey: ['kind', 'name', 'key'],
  deleteKeys: ['kind', 'name', 'keys'],
  clearKeys: ['kind', 'name'],
  hideKeys: ['kind', 'name'],
  watchMessages: ['name', 'subject'],
}

/** Whether this version knows a request with this name. */
export function isRequestName(name: unknown): name is QuestionName {
  return typeof name === 'string' && Object.hasOwn(RULES, name)
}

/**
 * Returns the known fields of a request. Ignores others, which a newer member may send.
 *
 * @throws {InvalidOptionError} if a value is not allowed, or a required one is missing
 */
export function checkedRequest<Name extends QuestionName>(name: Name, fields: unknown): AdminQuestions[Name]['ask'] {
  const given = typeof fields === 'object' && fields !== null ? fields : {}
  const checked = pick(RULES[name] as Record<string, OptionRule<unknown>>, given as Record<string, unknown>)
  const missing = REQUIRED[name]?.find(required => !Object.hasOwn(checked, required))
  if (missing !== undefined) throw new InvalidOptionError(missing, 'given', undefined)
  return checked as AdminQuestions[Name]['ask']
}

/** The prefix of a query, without the final dots of a listed id. */
export function idPrefixOf({ idPrefix = '' }: SessionQuery): string {
  return idPrefix.trim().replace(/(…|\.{3})$/, '')
}

/** How many sessions a query lists at most. */
export function limitOf({ limit = LIMIT, attributes }: SessionQuery): number {
  return Math.min(limit, attributes === true ? WITH_ATTRIBUTES_MAX : LIMIT_MAX)
}

function isWritten(value: unknown): boolean {
  if (!Array.isArray(value) || value.length > WRITTEN_MAX) return false
  return value.every(
    pair => Array.isArray(pair) && typeof pair[0] === 'string' && Number.isSafeInteger(pair[1]) && pair[1] >= 0,
  )
}

function areKeys(value: unknown): boolean {
  return Array.isArray(value) && value.length > 0 && value.length <= KEYS_MAX && value.every(KEY.accepts)
}
