import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/** The values of `--network`. */
export const NETWORKS = ['loopback', '1ms'] as const

/** Behind the delay line, servers listen on one address and are dialled at another. See `delay-line.c`. */
export const DELAYED = { listen: '10.99.0.1', dial: '10.99.0.2' } as const

/** Compiles the delay line. Returns the words to put before a command, or why it cannot run here. */
export function delayLine(roundTripMs: number): { launcher: readonly string[] } | { missing: string } {
  const source = fileURLToPath(new URL('../../../bench/http/delay-line.c', import.meta.url))
  const program = fileURLToPath(new URL('delay-line', import.meta.url))
  const oneWayUs = String(roundTripMs * 500)
  const failure = failureOf('cc', ['-O2', '-o', program, source]) ?? failureOf(program, [oneWayUs, 'true'])
  if (failure === undefined) return { launcher: [program, oneWayUs] }
  return { missing: `needs Linux, root, cc and ip (${failure})` }
}

function failureOf(command: string, args: readonly string[]): string | undefined {
  const { status, error, stderr } = spawnSync(command, args, { encoding: 'utf8' })
  return status === 0 ? undefined : (error?.message ?? stderr.split('\n')[0])
}
