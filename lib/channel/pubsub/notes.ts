import { tribeline as proto } from '../wire/generated/schema.js'
import { type Decoded, decode, encode } from '../wire/protobuf.js'

type Fields = proto.pubsub.Note.$Properties

/** See `pubsub.proto`. */
export type Note = Decoded<Fields>
/** A subject and an encoded value. */
export type Message = proto.pubsub.Message.$Properties
/** The messages of one turn of the event loop, as received. */
export type Batch = NonNullable<Note['batch']>
/** A batch that receivers must deliver before the one that names it. */
export type Cause = proto.pubsub.Cause.$Properties
/** A publisher's question how far a receiver is. */
export type Probe = NonNullable<Note['probe']>
/** The response to a probe. */
export type Position = NonNullable<Note['position']>

/** A note as bytes. */
export function encodeNote(note: Fields): Uint8Array {
  return encode(proto.pubsub.Note, note)
}

/** The values in the result are views of `bytes`. @throws {ProtocolError} */
export function decodeNote(bytes: Uint8Array): Note {
  return decode(proto.pubsub.Note, bytes)
}
