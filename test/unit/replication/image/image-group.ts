import { decodeText } from '../../../../lib/channel/wire/text.js'
import type { DerivedTables } from '../../../../lib/replication/image/copy-image.js'
import type { ReplicaOptionsInput } from '../../../../lib/replication/model/options.js'
import type { RecordKey } from '../../../../lib/replication/model/record-key.js'
import { MAX_INACTIVE, type RecordChange } from '../../../../lib/replication/model/record-store.js'
import { StringIndex } from '../../../../lib/replication/records/string-index.js'
import type { Replica } from '../../../../lib/replication/replica.js'
import { canonicalRecords } from '../../../helpers/canonical-records.js'
import { PerfectNetwork } from '../perfect-network.js'

/** A replica with one derived table: an index of the attribute `user`. */
export interface Indexed {
  readonly replica: Replica
  readonly index: StringIndex
  /** For each finished state transfer: `image`, or why it has copied records. */
  readonly ways: string[]
}

/** Replicas that use images. The first one is ready, and has some records. Its images have many pieces. */
export class ImageGroup {
  readonly network: PerfectNetwork = new PerfectNetwork()
  readonly donor: Indexed
  readonly keys: RecordKey[] = []

  constructor(records = 60, options: ReplicaOptionsInput = {}) {
    this.donor = this.add(options)
    this.network.run(1_200)
    for (let count = 0; count < records; count++) this.keys.push(this.create(`user${count % 7}`))
  }

  /** Adds a member. It meets the others at once, so its transfer runs as far as `network.filter` lets it. */
  add(options: ReplicaOptionsInput = {}, tables: Partial<DerivedTables> = {}): Indexed {
    const index = new StringIndex(this.network.members.length)
    const ways: string[] = []
    let own: Replica
    const userOf = (key: RecordKey): string | undefined => {
      const bytes = own.attribute(key, 'user')
      return bytes && decodeText(bytes)
    }
    const replica = this.network.add({ chunkBytes: 200, ...options }, undefined, {
      clockFromMs: this.network.now,
      changed: ({ key }: RecordChange) => index.file(key, userOf(key)),
      onTransfer: (phase, _donor, reason) => phase === 'finished' && ways.push(reason ?? 'image'),
      created(replica) {
        own = replica
        replica.image.tables = {
          release: '1',
          bytesMax: Infinity,
          queueBytes: Infinity,
          obstacle: () => undefined,
          image: image => index.image(image, userOf),
          ...tables,
        }
      },
    })
    return { replica, index, ways }
  }

  create(user: string, idleLimitS = 600): RecordKey {
    const writes = Object.entries({ user, [MAX_INACTIVE]: String(idleLimitS) })
    return this.donor.replica.create(new Map(writes.map(([name, text]) => [name, Buffer.from(text)]))).key
  }

  /** Loses all pieces from an offset on, and returns a function that ends this. */
  stopAt(offset: number): () => void {
    this.network.filter = message => message.kind !== 'imagePiece' || message.offset < offset
    return () => {
      this.network.filter = () => true
      this.network.run(5_000)
    }
  }

  /** The bytes of an image of the donor. */
  image(): Buffer {
    const pieces: Buffer[] = []
    this.network.filter = message => message.kind !== 'imagePiece' || pieces.push(Buffer.from(message.bytes)) > 0
    const { replica } = this.add()
    this.network.filter = () => true
    this.network.end(replica, 'left')
    return Buffer.concat(pieces)
  }

  /** Adds a member that gets these bytes in place of its first image. */
  addWith(bytes: Uint8Array): Indexed {
    const { network, donor } = this
    this.stopAt(0)
    const member = this.add()
    network.filter = () => true
    member.replica.receive({ kind: 'imagePiece', id: 1, number: 1, offset: 0, bytes }, donor.replica.id)
    // If the bytes were too few, the member need not wait for more.
    member.replica.receive({ kind: 'reconcileBusy', id: 1 }, donor.replica.id)
    network.run(300)
    return member
  }
}

/** What must be equal on all members. */
export function contentOf({ replica, index }: Indexed): object {
  return {
    ready: replica.ready,
    records: canonicalRecords(replica),
    digest: replica.digest(),
    hashes: JSON.stringify(replica.copy.buckets.hashes),
    index: [...index.texts()].sort().map(text => [text, index.count(text), index.keys(text).sort()]),
    divergences: replica.stats().divergences,
  }
}
