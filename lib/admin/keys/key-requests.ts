import { EXACT } from '../../state/entries/key-names.js'
import type { KeyContent, KeyFacts, KeyKind } from '../../state/named-keys.js'

/** The most keys in one page, and in one delete. */
export const KEYS_MAX = 1_000
/** A longer key is shortened in a list. It would not fit on a command line. */
export const KEY_LENGTH_MAX = 32_768
/** The same for a name that a request may have. */
export const NAME_LENGTH_MAX: number = KEY_LENGTH_MAX + EXACT.length

/** A map, counters or presence. */
export interface KeysName {
  readonly kind: KeyKind
  readonly name: string
  /** The prefixes of the stores on all members. They decide by which names the keys are known. */
  readonly prefixes?: readonly string[]
}

/** Which keys a list has. */
export interface KeyFilter {
  /** A glob. Default: all keys. */
  readonly match?: string
  /** Whether it has those with the most bytes, or the highest count. Default: false. */
  readonly largest?: boolean
  readonly limit?: number
}

/** A key in a list, by the name that the application knows. */
export interface ListedKey extends KeyFacts {
  readonly key: string
  /** A name that means no other key, for reads and deletes. Missing if `key` is one. */
  readonly exact?: string
}

/** A name that several keys have, with their exact names. */
export interface AmbiguousName {
  readonly key: string
  readonly exact: readonly string[]
}

/** A value as members send it. */
export interface SentValue {
  /** If JSON cannot express the value, this is a JSON string with a text for people. */
  readonly json: string
  /** Only with such a text: the value with its structure; see `taggedJsonOf`. */
  readonly tagged?: string
  readonly isShortened?: true
}

/** What a member has changed, and who else knows of it. */
export interface ChangeAnswer {
  readonly count: number
  /** The ids of the other members that have the change. */
  readonly confirmedBy: readonly string[]
  /** The names of the members that should have it, and have not confirmed it. */
  readonly behind: readonly string[]
  /** False if `persist` applies, and the change is not in the folder. */
  readonly isStored: boolean
  /** See `KeyList.skipped`. */
  readonly skipped?: number
}

/** The requests about keys and messages; see `AdminQuestions`. */
export interface KeyQuestions {
  /** The prefixes that this member's stores put before their keys. */
  keyPrefixes: { readonly ask: KeysName; readonly answer: readonly string[] }
  /** One page of keys, from the row `from` on. `next` is missing in the last page. */
  findKeys: {
    readonly ask: KeysName & KeyFilter & { readonly from?: number }
    readonly answer: { readonly keys: readonly ListedKey[]; readonly next?: number; readonly skipped?: number }
  }
  /** The content of a key. Empty if it does not exist. */
  readKey: {
    readonly ask: KeysName & { readonly key: string }
    readonly answer: {
      readonly items: readonly (Omit<KeyContent, 'value'> & { readonly value?: SentValue })[]
      readonly more: boolean
      readonly ambiguous?: readonly AmbiguousName[]
    }
  }
  /** Deletes keys on all members. `absent`: those that do not exist. `ambiguous`: those that it has refused. */
  deleteKeys: {
    readonly ask: KeysName & { readonly keys: readonly string[] }
    readonly answer: ChangeAnswer & {
      readonly absent: readonly string[]
      readonly ambiguous?: readonly AmbiguousName[]
    }
  }
  /** Deletes all keys, or those that match, on all members. `task` is for the request `progress`. */
  clearKeys: {
    readonly ask: KeysName & Pick<KeyFilter, 'match'> & { readonly task?: number }
    readonly answer: ChangeAnswer
  }
  /** Hides all keys at once, while another member deletes them. Returns whether the member has done so. */
  hideKeys: { readonly ask: KeysName; readonly answer: boolean }
  /** The messages of a pub/sub since the last request with this `id`. The first request, without an id, begins to collect them. */
  watchMessages: {
    readonly ask: { readonly name: string; readonly subject: string; readonly id?: number }
    readonly answer: {
      readonly id: number
      readonly messages: readonly { readonly subject: string; readonly from: string; readonly value: SentValue }[]
      /** Whether messages may be missing before these. */
      readonly hasGap: boolean
    }
  }
}

/** The name by which a listed key is read or deleted. */
export function exactNameOf({ key, exact = key }: ListedKey): string {
  return exact
}

/** Puts the key with the most bytes, or the highest count, first. */
export function bySize(a: KeyFacts, b: KeyFacts): number {
  return sizeOf(b) - sizeOf(a)
}

/** What {@link bySize} compares. */
export function sizeOf({ bytes, count }: KeyFacts): number {
  return bytes ?? count ?? 0
}

/** What the size of a name counts. Counters store a count for each key, window and member. */
export function unitOf(kind: KeyKind): string {
  return kind === 'counters' ? 'count' : 'key'
}
