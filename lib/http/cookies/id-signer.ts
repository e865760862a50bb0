import { type CipherKey, createSecretKey } from 'node:crypto'
import { sign, unsign } from 'cookie-signature'

/** Signs session ids with one secret. */
export interface IdSigner {
  sign(id: string): string
  /** The id, or undefined if the signature is wrong. */
  verify(signed: string): string | undefined
}

/** Signs as express-session does. `prefix`: the start of all ids, which cookies leave out. */
export function idSigner(key: CipherKey, prefix = ''): IdSigner {
  // Node would convert a string for each signature.
  const secret = typeof key === 'string' ? createSecretKey(key, 'utf8') : key
  return {
    sign: id => sign(id.slice(prefix.length), secret),
    verify(signed) {
      const id = unsign(signed, secret)
      return id === false || id === '' ? undefined : prefix + id
    },
  }
}
