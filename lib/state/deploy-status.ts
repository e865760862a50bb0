import { processWide } from '../base/library-copies.js'

/** What the deployer of one member has done. */
export interface DeployStatus {
  /** The files that are in place. */
  readonly files: readonly { readonly name: string; readonly version: number }[]
  /** Why files that are on offer now are not in place, as plain sentences. Ten at most. */
  readonly problems: readonly string[]
}

/** The running deployer of each channel. The cluster does not know it otherwise, and need not load its code. */
export const deployers: WeakMap<object, () => DeployStatus> = processWide('deployers', () => new WeakMap())
