import type { RecordKey } from '../model/record-key.js'
import type { ArenaImage } from './record-arena.js'

/** An image of the records and of the tables that are derived from them. */
export interface TableImage extends ArenaImage {
  /** When all tables are loaded, calls `isRight` for a sample of the records. If it returns false, the image is discarded. */
  checkSample(isRight: (key: RecordKey) => boolean): void
  /** Calls `run` when a loaded image has passed all checks. It is for effects that loading an empty image would not undo. */
  whenAccepted(run: () => void): void
}
