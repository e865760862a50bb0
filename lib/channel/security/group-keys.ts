import { Buffer } from 'node:buffer'
import { hkdfSync } from 'node:crypto'

const KEY_BYTES = 32
const ID_BYTES = 8

/** What the members of a group derive from one shared secret. Nothing of it is a public field, so that no log of an object shows a key. */
export class GroupKeys {
  readonly #secret: string
  readonly #group: string

  constructor(secret: string, group: string) {
    this.#secret = secret
    this.#group = group
  }

  /** Names the keys on the network. It tells nothing about them. */
  get id(): string {
    return this.#derive('id', ID_BYTES).toString('hex')
  }

  /** Encrypts connections. */
  stream(): Buffer {
    return this.#derive('stream', KEY_BYTES)
  }

  /** Encrypts heartbeats that are sent as datagrams. */
  datagram(): Buffer {
    return this.#derive('datagram', KEY_BYTES)
  }

  /** Signs the cookies of applications that have no secret of their own. */
  cookie(): string {
    return this.#derive('cookie', KEY_BYTES).toString('base64url')
  }

  #derive(purpose: string, bytes: number): Buffer {
    return Buffer.from(hkdfSync('sha256', this.#secret, 'tribeline', `${purpose}:${this.#group}`, bytes))
  }
}
