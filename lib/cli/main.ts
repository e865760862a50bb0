#!/usr/bin/env node
/** The program `tribeline`. Begin with `program.ts`. */
import { MessageChannel } from 'node:worker_threads'
import { createNodeRuntime } from '../base/runtime/node-runtime.js'
import { ExitCode } from './command.js'
import { run } from './program.js'
import { StandardTerminal } from './terminal.js'

/** The first signal asks for an orderly end, the second one for an end at once. */
const stops = [new AbortController(), new AbortController()] as const
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => (stops.find(({ signal: { aborted } }) => !aborted) ?? stops[1]).abort())
}

/** The timers and connections of the library let a process end. An open port keeps this one alive until the command is done. */
const { port1 } = new MessageChannel()
port1.ref()

const terminal = new StandardTerminal()
// Node would add the number of the process, and advice for developers.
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
