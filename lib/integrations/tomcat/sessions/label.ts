import type { Dot } from '../../../replication/model/stamp.js'
import { readWriteToken, writeToken } from '../../../sessions/session/write-token.js'

/** What a Node member adds to a message, in a field that Tomcat only logs. */
interface Label {
  /** Names the write, so that another Node member can wait for it. */
  readonly dot: Dot
  /** Why the session has ended. */
  readonly why?: string | undefined
}

/** The label at the end of a state transfer, if the donor sees Tomcats and none of them has the context. */
export const CONTEXT_MISSING = 'tribeline-context-missing'

/** Encodes a label. */
export function writeLabel({ dot, why }: Label): string {
  return `tribeline ${writeToken(dot)} ${why ?? ''}`
}

/** Undefined for the label of a Tomcat. */
export function readLabel(text: string): Label | undefined {
  const [, token = '', why] = /^tribeline (\S{1,64}) (\w{1,16})?/.exec(text) ?? []
  const dot = readWriteToken(token)
  return dot && { dot, why }
}
