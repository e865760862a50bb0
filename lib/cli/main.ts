#!/usr/bin/env node
/** The entry point of the CLI: signals, the terminal and the exit code. `program.ts` runs the commands. */
import { MessageChannel } from 'node:worker_threads'
import { createNodeRuntime } from '../base/runtime/node-runtime.js'
import { ExitCode } from './command.js'
import { run } from './program.js'
import { StandardTerminal } from './terminal.js'

/** The first signal asks for a graceful shutdown, and the second for an immediate exit. */
const stops = [new AbortController(), new AbortController()] as const
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => (stops.find(({ signal: { aborted } }) => !aborted) ?? stops[1]).abort())
}

/** The library's timers and sockets do not keep a process alive, so this open port does until the command has finished. */
const { port1 } = new MessageChannel()
port1.ref()

const terminal = new StandardTerminal()
// Node's own output of a warning would add the process id and a hint about `--trace-warnings`.
process.removeAllListeners('warning').on('warning', ({ message }) => terminal.warn(`Warning: ${message}`))

void run(process.argv.slice(2), {
  terminal,
  runtime: createNodeRuntime(),
  stop: stops[0].signal,
  stopNow: stops[1].signal,
}).then(
  code => terminal.end(code),
  (error: unknown) => {
    terminal.warn(error instanceof Error ? (error.stack ?? error.message) : String(error))
    terminal.end(ExitCode.failed)
  },
)
