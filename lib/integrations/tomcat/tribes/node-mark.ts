/** What a Node member says of itself in the payload of its heartbeat. Tomcat ignores the payload. */
export interface NodeMark {
  readonly name: string
  /** The name of the context whose sessions it holds. */
  readonly context: string
  /** Whether it has got the sessions. */
  readonly isReady: boolean
}

const PREFIX = 'tribeline?'

/** Encodes a mark as ASCII. */
export function writeMark({ name, context, isReady }: NodeMark): string {
  return PREFIX + new URLSearchParams({ name, context, ready: String(isReady) })
}

/** Undefined for the payload of a Tomcat. */
export function readMark(payload: string): NodeMark | undefined {
  if (!payload.startsWith(PREFIX)) return undefined
  const fields = new URLSearchParams(payload.slice(PREFIX.length))
  return {
    name: fields.get('name') ?? '',
    context: fields.get('context') ?? '',
    isReady: fields.get('ready') === 'true',
  }
}
