import type { FrameDecoder } from '../../lib/channel/wire/frame.js'

/** The default of `receiver.maxFrameBytes`. */
export const FRAME_BYTES_MAX = 1_048_576

/** A copy of the next frame without its length. Undefined if it is incomplete. */
export function nextFrame(decoder: FrameDecoder): Uint8Array | undefined {
  return decoder.advance() ? Uint8Array.from(decoder.bytes.subarray(decoder.start, decoder.end)) : undefined
}
