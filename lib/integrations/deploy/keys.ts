import { Buffer } from 'node:buffer'
import { createPrivateKey, createPublicKey, KeyObject } from 'node:crypto'
import { InvalidOptionError } from '../../base/errors.js'
import { fileText } from '../../base/runtime/file-text.js'

/** An Ed25519 key as OpenSSL or `ssh-keygen` writes it: the text or bytes of its file, or a KeyObject. */
export type DeployKey = string | Uint8Array | KeyObject

const KEY_BYTES = 32
/** What DER puts before the bytes of an Ed25519 key (RFC 8410). */
const PUBLIC_DER = Buffer.from('302a300506032b6570032100', 'hex')
const PRIVATE_DER = Buffer.from('302e020100300506032b657004220420', 'hex')
/** What OpenSSH puts there: the name of the algorithm and the length of the key, each after a length of four bytes. */
const SSH_KEY = Buffer.from('\0\0\0\x0bssh-ed25519\0\0\0\x20', 'latin1')
const BLOCKS = /-----BEGIN ([A-Z\d ]+)-----([^-]*)-----END|^\s*ssh-\w+ +([\w+/=]+)/gm

/** Reads all keys of a file. A private one is refused in place of a public one, because it must not be stored on the servers. */
export function keysOf(given: DeployKey, type: 'public' | 'private', option: string): KeyObject[] {
  const refuse = (got: string): never => {
    throw new InvalidOptionError(option, `a ${type} Ed25519 key, as OpenSSL or ssh-keygen writes it`, got)
  }
  let keys: KeyObject[] = []
  try {
    keys = given instanceof KeyObject ? [given] : parse(Buffer.from(given))
  } catch {
    // The errors below say more, and do not show the text.
  }
  if (keys.length === 0) refuse('no key, or one with a passphrase. A path is no key: pass the content')
  // A file with a private key often has its public one too.
  const relevant = type === 'private' && keys.length > 1 ? keys.filter(key => key.type === type) : keys
  const odd = relevant.find(key => key.type !== type || key.asymmetricKeyType !== 'ed25519')
  if (odd !== undefined) refuse(`a ${odd.type} ${odd.asymmetricKeyType} key`)
  return relevant.length > 0 ? relevant : refuse('only public keys')
}

/** Takes any line ends and indentation, also `\n` as two characters, which is usual in variables of the environment. */
function parse(bytes: Buffer): KeyObject[] {
  const text = fileText(bytes)?.replace(/\\[rn]/g, '\n')
  if (text === undefined || text.includes('\0')) return [fromDer(bytes)]
  const blocks = [...text.matchAll(BLOCKS)]
  if (blocks.length === 0) return [fromDer(Buffer.from(text, 'base64'))]
  return blocks.map(([whole, label, body = '', sshLine]) => {
    if (sshLine !== undefined) return fromSsh(Buffer.from(sshLine, 'base64'), 'public')
    if (label === 'OPENSSH PRIVATE KEY') return fromSsh(Buffer.from(body, 'base64'), 'private')
    if (label === 'CERTIFICATE') return createPublicKey(`${whole} ${label}-----`)
    return fromDer(Buffer.from(body, 'base64'))
  })
}

function fromDer(key: Buffer): KeyObject {
  try {
    return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
  } catch {
    return createPublicKey({ key, format: 'der', type: 'spki' })
  }
}

/** A private file has the public key twice. After the second come a length and the private key, unless a passphrase hides them. */
function fromSsh(bytes: Buffer, type: 'public' | 'private'): KeyObject {
  const first = bytes.indexOf(SSH_KEY)
  const at = type === 'public' ? first : bytes.indexOf(SSH_KEY, first + 1)
  if (at === -1) throw new Error('No Ed25519 key')
  const start = at + SSH_KEY.length + (type === 'public' ? 0 : KEY_BYTES + 4)
  return fromDer(
    Buffer.concat([type === 'public' ? PUBLIC_DER : PRIVATE_DER, bytes.subarray(start, start + KEY_BYTES)]),
  )
}
