import type { SendReceipt } from '../../channel/topic.js'
import type { RecordStore, WriteOptions } from '../../replication/model/record-store.js'
import type { SessionIndex, SparedSession } from '../../sessions/contract/session-index.js'
import { endingOf } from '../../sessions/session/session-ending.js'

const NOTHING_ENDED: SendReceipt = { outcome: 'met', wanted: 0, received: 0, applied: 0, faulty: [] }

/** Every member has all sessions. Tomcat knows no revocation, so the sessions of a principal are ended one by one. */
export function tomcatIndex(local: SessionIndex, store: RecordStore, hearsAll: () => boolean): SessionIndex {
  async function endAll(
    principal: string,
    except: SparedSession | undefined,
    send: WriteOptions,
  ): Promise<SendReceipt> {
    const receipts: Promise<SendReceipt>[] = []
    for (let before = -1; receipts.length > before; ) {
      before = receipts.length
      const [sessions = []] = (await local.byPrincipal([principal])).items
      for (const { key, signOn } of sessions) {
        if (key === except?.key || (signOn !== undefined && signOn === except?.signOn) || !store.has(key)) continue
        receipts.push(new Promise(settled => store.invalidate(key, { ...send, settled }, endingOf('forced'))))
      }
    }
    const all = await Promise.all(receipts)
    const receipt = all.find(({ outcome }) => outcome !== 'met') ?? all[0] ?? NOTHING_ENDED
    return hearsAll() ? receipt : { ...receipt, outcome: 'unknown' }
  }

  return {
    scan: query => local.scan(query),
    byPrincipal: names => local.byPrincipal(names),
    principals: query => local.principals(query),
    revoke(principal, except, send) {
      endAll(principal, except, send).then(send.settled, () =>
        send.settled?.({ ...NOTHING_ENDED, outcome: 'short' }, true),
      )
    },
  }
}
