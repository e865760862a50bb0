import { once } from 'node:events'
import { connect } from 'node:net'
import { threadId } from 'node:worker_threads'

/** Below the ephemeral ports, which any outgoing connection may take in the meantime. */
export const PORT_MIN = 20_000
/** {@link freePort} chooses from here on. The ports below are for receivers of members, which take the next free one. */
export const FREE_PORT_MIN = 25_000
/** The first port that is not used any more. */
export const PORT_MAX = 30_000

const TRIES_MAX = 50

/** A port counts as free until its server has started. So the threads of a process begin far apart, and so do most processes. */
let next = FREE_PORT_MIN + ((process.pid * 7_919 + threadId * 310) % (PORT_MAX - FREE_PORT_MIN))

/** A free port of 127.0.0.1. Each call gives another one, also if nobody listens on the earlier ones yet. */
export function freePort(): Promise<number> {
  return freePorts(1)
}

/** The first of `count` free ports in a row. */
export async function freePorts(count: number): Promise<number> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const first = next + count > PORT_MAX ? FREE_PORT_MIN : next
    next = first + count
    const areFree = await Promise.all(Array.from({ length: count }, (_, n) => isFree(first + n)))
    if (areFree.every(Boolean)) return first
  }
  throw new Error(`No free port between ${FREE_PORT_MIN} and ${PORT_MAX}`)
}

/**
 * Whether nobody listens on a port. It does not try to listen itself: a child process that is just starting has a copy of each
 * socket, so a port can stay taken for a moment after it was closed.
 */
export function isFree(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  return once(socket, 'connect')
    .then(
      () => false,
      ({ code }) => code === 'ECONNREFUSED',
    )
    .finally(() => socket.destroy())
}
