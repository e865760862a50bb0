import type { Member } from '../../channel/membership/member.js'
import type { Manifest } from './manifest.js'

/** A file or a removal that this member could take. Nothing of it is checked yet. */
export interface Offer {
  readonly name: string
  /** Undefined: it is in `watchDir`. */
  readonly from?: Member
  /** Changes when the offer does. */
  readonly state: string
  manifest(): Promise<Manifest>
  /** Called if the manifest is no news. Throws if somebody has changed the file and forgotten to sign. */
  unchanged?(manifest: Manifest): Promise<void>
  pieces(manifest: Manifest): AsyncIterable<Uint8Array>
}
