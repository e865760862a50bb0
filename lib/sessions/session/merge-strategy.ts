/** The values of an attribute that two requests changed. Undefined: the attribute does not exist. */
export interface MergeValues {
  /** The value when this view was opened, or after its last commit. */
  readonly base: unknown
  /** The value that this view is about to write. */
  readonly mine: unknown
  /** The value now, written by another request. */
  readonly theirs: unknown
}

/**
 * Decides the value of an attribute that this view and another request both changed. Undefined removes it. `commit`
 * calls it synchronously. If it throws, the commit writes nothing and throws the same error.
 *
 * If two members write at nearly the same moment, neither knows the other's write yet, and the later one wins. So a
 * merge function makes lost updates rare, but cannot exclude them.
 *
 * @example
 * ```ts
 * import { createCluster, type MergeFunction } from 'tribeline'
 *
 * const merge: MergeFunction = (name, { base, mine, theirs }) =>
 *   name === 'visits' ? Number(theirs ?? 0) + Number(mine ?? 0) - Number(base ?? 0) : mine
 * const cluster = await createCluster({ secret, sessions: { merge } })
 * ```
 */
export type MergeFunction = (name: string, values: MergeValues) => unknown

/**
 * What a commit does with attributes that other requests wrote after the view was opened.
 *
 * - `attribute`: writes only what this view changed. If both changed the same attribute, the later write wins.
 * - `last-write`: if the view changed anything, the session is then as this request saw it.
 * - a function: like `attribute`, but the function decides the value if both changed the same attribute.
 */
export type MergeStrategy = 'attribute' | 'last-write' | MergeFunction

/** Describes the allowed values in error messages. */
export const MERGE_EXPECTED = "'attribute', 'last-write' or a function"

/** Whether a value is a {@link MergeStrategy}. */
export function isMergeStrategy(value: unknown): boolean {
  return value === 'attribute' || value === 'last-write' || typeof value === 'function'
}
