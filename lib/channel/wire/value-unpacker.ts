import { Buffer } from 'node:buffer'
import { type Options, Unpackr } from 'msgpackr'
// @ts-expect-error The package has no declarations for this build.
import { Unpackr as UntypedUnpackr } from 'msgpackr/unpack-no-eval'

/** Above this, msgpackr's compiled readers and its native code for strings begin to pay. */
const SMALL_BYTES_MAX = 512
/** Without the native code, a long string would lose this character at its start. */
const BYTE_ORDER_MARK = Buffer.from('\ufeff')

/** Returns msgpackr's `unpack`. Small values go to its build without those two, which reads most in half the time. */
export function unpackerOf(options: Options): (bytes: Buffer) => unknown {
  const usual = new Unpackr(options)
  let forSmall: Unpackr | undefined = new UntypedUnpackr(options)
  return bytes => {
    if (forSmall === undefined || bytes.length > SMALL_BYTES_MAX || bytes.includes(BYTE_ORDER_MARK))
      return usual.unpack(bytes)
    try {
      return forSmall.unpack(bytes)
    } catch {
      const value: unknown = usual.unpack(bytes)
      // The application has called `addExtension`, which only the usual build knows of.
      forSmall = undefined
      return value
    }
  }
}
