/** The load that a server reports. */
export interface ServerLoad {
  readonly name: string
  /** Number of clients that use it now. */
  readonly clients: number
  /** Its share of all clients, compared with the weights of others. 0: it should have none. */
  readonly weight: number
  /** Whether clients reach it through the load balancer. */
  readonly isReached: boolean
}

/** So many clients should go from one server to another. */
export interface Move {
  readonly from: string
  readonly to: string
  readonly clients: number
}

/** Up to this part of its share, a server may have more clients or fewer. */
const TOLERANCE = 0.05

/**
 * Computes which clients should move so that each server has its share. Every server calls this with the same loads and
 * carries out its own part, so none has to lead. No server both gives and takes. Empty if each server is within 5 % of its
 * share, or one client.
 *
 * A server that has not been reached yet gets a single client, as a test: its load balancer may not know it.
 */
export function planMoves(loads: readonly ServerLoad[]): Move[] {
  const servers = loads.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const shares = sharesOf(servers)
  const isNear = (own: number, share: number): boolean => Math.abs(own - share) <= Math.max(1, share * TOLERANCE)
  if (servers.every(({ clients }, at) => isNear(clients, shares[at] as number))) return []
  const takers = servers.flatMap(({ name, clients, isReached }, at) => {
    const lack = (shares[at] as number) - clients
    return lack > 0 ? [{ name, lack: isReached ? lack : 1 }] : []
  })
  const moves: Move[] = []
  for (const [at, { name, clients }] of servers.entries()) {
    let surplus = clients - (shares[at] as number)
    for (const taker of takers) {
      const moved = Math.min(surplus, taker.lack)
      if (moved <= 0) continue
      moves.push({ from: name, to: taker.name, clients: moved })
      surplus -= moved
      taker.lack -= moved
    }
  }
  return moves
}

/** The number of clients that each server should have. They add up to the present number. */
function sharesOf(servers: readonly ServerLoad[]): number[] {
  const weights = servers.reduce((sum, { weight }) => sum + weight, 0)
  if (weights === 0) return servers.map(({ clients }) => clients)
  const all = servers.reduce((sum, { clients }) => sum + clients, 0)
  const exact = servers.map(({ weight }) => (all * weight) / weights)
  const shares = exact.map(Math.floor)
  // The clients left over by rounding go to the servers that lost most by it.
  const byLoss = exact.map((share, at) => ({ at, loss: share % 1 })).sort((a, b) => b.loss - a.loss || a.at - b.at)
  const left = all - shares.reduce((sum, share) => sum + share, 0)
  for (const { at } of byLoss.slice(0, left)) (shares[at] as number)++
  return shares
}
