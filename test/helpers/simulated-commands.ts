import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Runtime } from '../../lib/base/runtime/runtime.js'
import { run } from '../../lib/cli/program.js'
import type { SimCluster } from '../../lib/testing/sim-cluster.js'
import { createSimRuntime } from '../../lib/testing/sim-runtime.js'
import { MemoryTerminal } from '../unit/cli/memory-terminal.js'

/** The members need it, because a command without a secret finds only those of its own host. */
export const COMMAND_SECRET = 'a secret that only the tests of the commands know'

const folder = mkdtempSync(join(tmpdir(), 'tribeline-'))
const secretFile = join(folder, 'secret')
writeFileSync(secretFile, COMMAND_SECRET, { mode: 0o600 })
process.on('exit', () => rmSync(folder, { recursive: true }))

/** A command on the simulated host `cli`. */
export interface SimulatedCommand {
  /** Undefined while it runs. */
  code: number | undefined
  readonly out: () => string
  readonly err: () => string
  interrupt(): void
  kill(): void
}

/** Starts a command. It runs while the simulation does. */
export function startCommand(sim: SimCluster<unknown>, name: string, ...args: string[]): SimulatedCommand {
  return startCommandWith({}, sim, name, ...args)
}

/** The same with piped input, with a terminal that shows progress, or with another network. */
export function startCommandWith(
  { network, ...given }: Partial<Pick<MemoryTerminal, 'piped' | 'showProgress'> & Pick<Runtime, 'network'>>,
  sim: SimCluster<unknown>,
  name: string,
  ...args: string[]
): SimulatedCommand {
  const terminal = Object.assign(new MemoryTerminal(), { columns: Infinity }, given)
  const runtime = createSimRuntime(sim.sim, sim.network, sim.host('cli'))
  const stop = new AbortController()
  const command: SimulatedCommand = {
    code: undefined,
    out: () => terminal.printed.join('\n'),
    err: () => terminal.warned.join('\n'),
    interrupt: () => stop.abort(),
    kill: () => runtime.process.kill(),
  }
  const surroundings = {
    terminal,
    runtime: { ...runtime, ...(network && { network }) },
    stop: stop.signal,
    stopNow: stop.signal,
  }
  void run([name, '--secret-file', secretFile, ...args], surroundings).then(code => (command.code = code))
  return command
}

/** Runs a command to its end. */
export async function runCommand(
  sim: SimCluster<unknown>,
  name: string,
  ...args: string[]
): Promise<{ code: number | undefined; out: string; err: string }> {
  const command = startCommand(sim, name, ...args)
  await sim.runUntil(() => command.code !== undefined, { within: 90_000, what: `${name} ends` })
  return { code: command.code, out: command.out(), err: command.err() }
}
