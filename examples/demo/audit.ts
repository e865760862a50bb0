import { setTimeout as delay } from 'node:timers/promises'
import type { NodeHandle } from './fleet.js'
import { type Client, missing, sessionId } from './load.js'
import type { CartState } from './protocol.js'
import { waitFor } from './within.js'

/** How long to go on comparing after the differences last decreased. */
const PATIENCE_MS = 10_000
const ANSWER_WITHIN_MS = 60_000
const RETRY_MS = 200

/** The sessions on the nodes, compared with the writes that the clients know to be acknowledged. */
export interface AuditResult {
  /** Clients whose session at least one node does not have. */
  readonly lostSessions: number
  /** Acknowledged writes that at least one node does not have (the worst node of each client counts). */
  readonly lostWrites: number
  /** Sessions whose copies differ between nodes. */
  readonly unequal: number
  /** How long the copies took to become equal after the last write, in milliseconds; undefined: they did not. */
  readonly settledMs: number | undefined
}

/** Asks every node directly for every session, until all copies are equal or the differences no longer decrease. */
export async function audit(nodes: readonly NodeHandle[], clients: readonly Client[]): Promise<AuditResult> {
  const startedAt = Date.now()
  let least = Number.POSITIVE_INFINITY
  let betterAt = startedAt
  for (;;) {
    const askedAt = Date.now()
    const copies = await Promise.all(
      nodes.map(node => waitFor(`${node.name} to list its sessions`, ANSWER_WITHIN_MS, ask(node, clients))),
    )
    const result = compare(copies, clients)
    const differences = result.lostSessions + result.lostWrites + result.unequal
    if (differences === 0) return { ...result, settledMs: askedAt - startedAt }
    if (differences < least) {
      least = differences
      betterAt = Date.now()
    }
    if (Date.now() - betterAt > PATIENCE_MS) return { ...result, settledMs: undefined }
    await delay(RETRY_MS)
  }
}

async function ask(node: NodeHandle, clients: readonly Client[]): Promise<Record<string, CartState>> {
  const ids = clients.flatMap(client => sessionId(client) ?? [])
  const response = await fetch(`http://127.0.0.1:${node.debugPort}/sessions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(ids),
  })
  if (!response.ok) throw new Error(`${node.name} answered the audit with ${response.status}`)
  return (await response.json()) as Record<string, CartState>
}

function compare(
  copies: readonly Record<string, CartState>[],
  clients: readonly Client[],
): Omit<AuditResult, 'settledMs'> {
  let lostSessions = 0
  let lostWrites = 0
  let unequal = 0
  for (const client of clients) {
    const id = sessionId(client)
    if (id === undefined || client.acknowledged.length === 0) continue
    const found = copies.map(copy => copy[id])
    if (found.some(state => state === undefined)) {
      lostSessions++
      continue
    }
    lostWrites += Math.max(...found.map(state => (state ? missing(client.acknowledged, state).length : 0)))
    if (new Set(found.map(state => JSON.stringify([state?.count, state?.cart, state?.steps]))).size > 1) unequal++
  }
  return { lostSessions, lostWrites, unequal }
}
