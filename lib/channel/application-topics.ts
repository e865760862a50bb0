import { Buffer } from 'node:buffer'
import { InvalidOptionError } from '../base/errors.js'
import { accepted, custom, flag, type OptionRule, oneOf, refuseUnknown, text } from '../base/options.js'
import type { Member, MemberId } from './membership/member.js'
import type { DeliveryOutcome, Topic, TopicSendOptions } from './topic.js'
import type { MemberOutcome } from './transport/types.js'
import { APART_BYTES } from './wire/hot-frames.js'

/** The topic of `Channel.send`. */
export const APPLICATION = '~application'

/**
 * Gets the outcome at each receiver. `excused`: the message was for all, and this member does not count. If it returns true, a failure is
 * not reported as a dropped message.
 */
export type EachOutcome = (member: Member, outcome: MemberOutcome | 'excused') => unknown

const isAtLeastZero = (value: unknown): boolean => typeof value === 'number' && value >= 0
const isBytes = (value: unknown): boolean => ArrayBuffer.isView(value) && (value as Uint8Array).BYTES_PER_ELEMENT === 1
/** The name of a pub/sub bus, or of shared state. */
export const NAME_RULE: OptionRule<string> = text('', /^[\w.:-]{1,64}$/, '1 to 64 letters, digits or -_.:')
/** The rule for `to`. */
export const MEMBER_IDS: OptionRule<unknown> = custom<unknown>(
  [],
  'a list of the ids of members',
  value => Array.isArray(value) && value.every(id => typeof id === 'string'),
)
/** The rule for `timeoutMs`. */
export const MILLISECONDS: OptionRule<unknown> = custom<unknown>(0, 'a number of milliseconds', isAtLeastZero)
const RULES = Object.entries({
  to: MEMBER_IDS,
  ack: oneOf('none', 'none', 'received', 'applied'),
  copies: custom<unknown>('all', "a number or 'all'", value => value === 'all' || isAtLeastZero(value)),
  timeoutMs: MILLISECONDS,
  key: custom<unknown>('', 'a string', value => typeof value === 'string'),
  bulk: flag(false),
  rest: custom<unknown>([], 'a list of Uint8Arrays', value => Array.isArray(value) && value.every(isBytes)),
})
const NAMES = RULES.map(([name]) => name)

/** Whether a topic carries the application's `send`, or one of its topics or RPCs. For interceptors, which see all topics. */
export function isApplicationTopic(name: string): boolean {
  return name === APPLICATION || /^(~rpc:)?[^~]/.test(name)
}

/** Whom a message for all goes to. It leaves out clients, and one of the application also members that cannot have a listener. */
export function allOf({ name, members }: Pick<Topic, 'name' | 'members'>): readonly Member[] {
  const isLeftOut = ({ isSessionServer, isClient }: Member): boolean =>
    isClient === true || (isSessionServer === true && isApplicationTopic(name))
  return members.some(isLeftOut) ? members.filter(member => !isLeftOut(member)) : members
}

/** Throws an InvalidOptionError for a wrong payload or option. */
export function checkSend(payload: unknown, options: TopicSendOptions): void {
  if (!isBytes(payload))
    throw new InvalidOptionError('payload', 'a Uint8Array. Channel.send takes any value', typeof payload)
  refuseUnknown(options, NAMES)
  for (const [name, rule] of RULES) {
    const value = options[name as keyof TopicSendOptions]
    if (value !== undefined) accepted(rule, value, name)
  }
}

/** Bytes that the caller cannot change any more. The transport copies only small ones, and encoded values are ours already. */
export function ownBytes(topic: string, payload: Uint8Array): Uint8Array {
  return payload.length < APART_BYTES || topic.startsWith('~') ? payload : Buffer.from(payload)
}

/** What a listener means by its result. One that returns nothing, or a promise, has taken the message. */
export function outcomeOf(result: unknown, failed: (error: unknown) => void): DeliveryOutcome {
  if (result instanceof Promise) result.catch(failed)
  return result === 'rejected' || result === 'deferred' ? result : 'applied'
}

/** The members that a sender has named and that are not present. One that is not remembered has no name or address. */
export function missingOf(
  named: readonly MemberId[],
  present: readonly Member[],
  remembered: () => readonly Member[],
): Member[] {
  return [...new Set(named)]
    .filter(id => !present.some(member => member.id === id))
    .map(id => remembered().find(member => member.id === id) ?? { id, name: '', host: '', port: 0 })
}
