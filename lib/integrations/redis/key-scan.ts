import type { Buffer } from 'node:buffer'
import { mapLimited } from '../../base/collections/map-limited.js'
import type { Page, ScanQuery } from '../../sessions/contract/session-index.js'
import type { RedisLayout } from './layout.js'
import type { Primaries, RedisLink } from './link/redis-link.js'

/** How many keys a server checks in one step. It responds to nobody else meanwhile, for less than a millisecond. */
const STEP_KEYS = '1000'
const PASSES_MAX = 4

/** How far a pass over all keys is. */
interface Position {
  /** As they were at the start of the pass. */
  readonly primaries: Primaries
  /** How many pairs of a prefix and a primary are done, and the cursor of the next. */
  readonly at: number
  readonly from: string
  readonly pass: number
}

/**
 * Finds ids by scanning the keys of every primary. A pass misses a key that moves to a server which it has scanned already. If slots
 * have moved, a second pass follows, and finds the key where it is then.
 */
export async function scanKeys(link: RedisLink, layout: RedisLayout, query: ScanQuery): Promise<Page<string>> {
  const { idPrefix, cursor } = query
  const position: Position =
    cursor === undefined ? { primaries: await link.primaries(), at: 0, from: '0', pass: 1 } : JSON.parse(cursor)
  const { primaries, at, from, pass } = position
  const { names } = primaries
  const { sessions } = layout.all[Math.floor(at / names.length)] ?? layout
  const command = ['SCAN', from, 'MATCH', `${escaped(sessions)}*}${escaped(idPrefix)}*`, 'COUNT', STEP_KEYS]
  const [next, found] = (await link.sendTo(names[at % names.length] ?? '', command)) as [Buffer, readonly Buffer[]]
  const keys = found.map(String)
  // The key of a session stays for some time after its end.
  const exists = await mapLimited(keys, key => link.send(['HEXISTS', key, '~v']))
  const ids = keys.filter((_, place) => Number(exists[place]) === 1).map(key => layout.idOf(key))
  const items = ids.filter(id => id.startsWith(idPrefix))
  const page = (rest: Position): Page<string> => ({ items, cursor: JSON.stringify(rest), isComplete: true })
  const done = String(next) === '0' ? at + 1 : at
  if (done < layout.all.length * names.length) return page({ ...position, at: done, from: String(next) })
  const now = await link.primaries()
  const isCalm = !now.isMoving && JSON.stringify(now) === JSON.stringify(primaries)
  // A server that was added meanwhile has not been scanned at all.
  const hasAll = now.names.every(name => names.includes(name))
  if (isCalm || (pass > 1 && hasAll)) return { items, isComplete: true }
  return pass < PASSES_MAX ? page({ primaries: now, at: 0, from: '0', pass: pass + 1 }) : { items, isComplete: false }
}

/** A string in which no character stands for others. */
function escaped(string: string): string {
  return string.replace(/[\\*?[\]]/g, '\\$&')
}
