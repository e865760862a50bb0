import { ProtocolError } from '../../../../lib/base/errors.js'
import { UnreadableError } from '../../../../lib/integrations/tomcat/bytes.js'
import { restore, store } from '../../../../lib/integrations/tomcat/java/stored-value.js'
import { JavaReader } from '../../../../lib/integrations/tomcat/java/stream-reader.js'
import { toJavaScript } from '../../../../lib/integrations/tomcat/java/to-javascript.js'
import { Attributes } from '../../../../lib/integrations/tomcat/sessions/attributes.js'
import { decodeDelta } from '../../../../lib/integrations/tomcat/sessions/delta.js'
import { JAVA_CODEC } from '../../../../lib/integrations/tomcat/sessions/java-codec.js'
import { JavaSession } from '../../../../lib/integrations/tomcat/sessions/java-session.js'
import { readMessage } from '../../../../lib/integrations/tomcat/sessions/messages.js'
import { decodeState, encodeState, type SessionInState } from '../../../../lib/integrations/tomcat/sessions/state.js'
import { decodeData, FrameSplitter } from '../../../../lib/integrations/tomcat/tribes/frames.js'
import { fragmentation, gzip } from '../../../../lib/integrations/tomcat/tribes/interceptors.js'
import { decodeMember, encodeMember } from '../../../../lib/integrations/tomcat/tribes/member-package.js'
import { readRequest } from '../../../../lib/integrations/tomcat/tribes/rpc.js'
import { dataIn, messageIn, vector, vectorNames } from './vectors.js'

interface Decoder {
  readonly name: string
  readonly samples: readonly Uint8Array[]
  decode(bytes: Uint8Array): void
}

/** `read` may refuse the bytes. `use` must not throw for anything that was accepted. */
function decoder<T>(
  name: string,
  samples: Buffer[],
  read: (bytes: Buffer) => T,
  use: (value: T) => unknown = () => {},
): Decoder {
  const checked = (bytes: Uint8Array): T => {
    try {
      return read(Buffer.from(bytes))
    } catch (error) {
      throw error instanceof UnreadableError ? new ProtocolError(error.message) : error
    }
  }
  return { name, samples: samples.map(sample => new Uint8Array(sample)), decode: bytes => void use(checked(bytes)) }
}

const attributes = new Attributes({ codec: JAVA_CODEC, types: new Map(), principalOf: undefined, failed() {} })
const dataOf = (pattern: RegExp): Buffer[] => vectorNames(pattern).map(name => messageIn(name).data as Buffer)
const sessionsIn = (bytes: Buffer): SessionInState[] => [...decodeState(bytes)].filter(one => one !== undefined)
const serve = (sessions: SessionInState[]): unknown =>
  sessionsIn(encodeState(sessions)).map(([one]) => attributes.all(one))

/** The code that reads what Tomcats send. */
export const TOMCAT_DECODERS: readonly Decoder[] = [
  decoder('a heartbeat of Tribes', vectorNames(/^heartbeat/).map(vector), decodeMember, member =>
    encodeMember({ ...member, aliveMs: 0 }),
  ),
  decoder('a frame of Tribes', vectorNames(/^(gzip_400a|fragment)/).map(vector), bytes =>
    new FrameSplitter(() => 65_536).push(bytes, body => {
      const data = decodeData(body)
      decodeMember(data.sender)
      return (data.options > 255 ? gzip(() => 65_536) : fragmentation(65_536)).receive(data)
    }),
  ),
  decoder(
    'a Java stream',
    [
      ...vectorNames(/^ser_(?!blockdata)/).map(vector),
      ...vectorNames(/^(session_c|rpc|static_service)/).map(name => dataIn(name).message),
    ],
    bytes => {
      const node = new JavaReader(bytes).object() ?? null
      readRequest(node)
      readMessage(node)
      return store(node)
    },
    value => toJavaScript(restore(value)),
  ),
  decoder('a delta of Tomcat', dataOf(/^session_delta/), decodeDelta, actions => {
    const session = new JavaSession('id', 0, 0)
    for (const action of actions) session.apply(action)
    serve([[session, 0]])
  }),
  decoder('the sessions of a Tomcat', dataOf(/^session_all/), sessionsIn, serve),
]
