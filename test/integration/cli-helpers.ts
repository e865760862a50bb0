import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'
import type { Network, Runtime } from '../../lib/base/runtime/runtime.js'
import { run } from '../../lib/cli/program.js'
import { until } from '../helpers/loopback-cluster.js'
import { MemoryTerminal } from '../unit/cli/memory-terminal.js'

const PROGRAM = fileURLToPath(new URL('../../esm/cli.js', import.meta.url))

/** The program `tribeline` in a process of its own. */
export interface CommandProcess {
  /** What it has written so far. */
  readonly output: () => string
  readonly errors: () => string
  /** Resolves with the first match in the output or among the errors. */
  said(pattern: RegExp): Promise<RegExpMatchArray>
  /** Resolves with the exit code when the process has ended. */
  readonly ended: Promise<number | null>
  signal(signal: NodeJS.Signals): void
}

/** Starts a command. It ends with the test. */
export function command(t: ExecutionContext, args: readonly string[], env: NodeJS.ProcessEnv = {}): CommandProcess {
  const { CLUSTER_SECRET: _, ...rest } = process.env
  const child = spawn(process.execPath, [PROGRAM, ...args], {
    env: { ...rest, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  t.teardown(() => child.kill('SIGKILL'))
  const texts = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => {
      texts[name] += text
    })
  }
  const all = (): string => texts.stdout + texts.stderr
  return {
    output: () => texts.stdout,
    errors: () => texts.stderr,
    async said(pattern) {
      await until(() => pattern.test(all()) || child.exitCode !== null, 30_000)
      const match = all().match(pattern)
      if (match === null) throw new Error(`It ended without saying ${pattern}:\n${all()}`)
      return match
    },
    ended: once(child, 'close').then(([code]) => code as number | null),
    signal: signal => void child.kill(signal),
  }
}

/** Runs a command in this process, for tests that change its clock or network. */
export async function runHere(
  args: readonly string[],
  runtime: Runtime,
): Promise<{ code: number; terminal: MemoryTerminal }> {
  const terminal = new MemoryTerminal()
  const { signal } = new AbortController()
  // Timers of the library do not keep a process alive. The program does so itself.
  const alive = setInterval(() => {}, 1_000)
  try {
    return { code: await run(args, { terminal, runtime, stop: signal, stopNow: signal }), terminal }
  } finally {
    clearInterval(alive)
  }
}

/** A network that notes which hosts are dialled. It stays on this host, also if the code under test would not. */
export function dialledIn(network: Network): { readonly hosts: Set<string>; readonly connect: Network['connect'] } {
  const hosts = new Set<string>()
  return {
    hosts,
    connect: (endpoint, ...rest) => {
      hosts.add(endpoint.host)
      return network.connect({ ...endpoint, host: '127.0.0.1' }, ...rest)
    },
  }
}

/** A file that only this user can read, unless `mode` says otherwise. */
export function secretFile(t: ExecutionContext, text: string, mode: number = 0o600): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = path.join(folder, 'secret')
  writeFileSync(file, text, { mode })
  return file
}
