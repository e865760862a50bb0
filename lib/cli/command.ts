import type { Runtime } from '../base/runtime/runtime.js'
import type { Terminal } from './terminal.js'

/** What the process ends with. Scripts rely on these numbers. */
export const ExitCode = {
  done: 0,
  /** It did not work, or `doctor` found a problem. */
  failed: 1,
  /** An option or operand is wrong. Nothing was done. */
  usage: 2,
  /** No member of the group was found. */
  nobody: 3,
  /** The user ended the command before it was done. */
  interrupted: 130,
} as const

/** One of the numbers in {@link ExitCode}. */
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode]

interface Flag {
  /** What stands for the value in the help, such as `FILE`. `PORT`, `COUNT` and `NUMBER` are numbers. Unset: the option has no value. */
  readonly value?: string
  /** Whether the option can be repeated, and takes a list with commas or spaces. */
  readonly multiple?: true
  /** For the help: a sentence without a full stop. */
  readonly about: string
  /** The option of `createCluster` that gets the value, such as `receiver.port`. */
  readonly sets?: string
}

/** Options on the command line by name, without the two dashes. */
export type Flags = Readonly<Record<string, Flag>>

/** The values that somebody gave, by the name of the option. */
export type AnyValues = Readonly<Record<string, string | readonly string[] | true | undefined>>

/** The values that these options can have. */
export type Values<F extends Flags> = {
  readonly [Name in keyof F]?: F[Name] extends { readonly multiple: true }
    ? readonly string[]
    : F[Name] extends { readonly value: string }
      ? string
      : true
}

/** Where a command runs. */
export interface Surroundings {
  readonly terminal: Terminal
  readonly runtime: Runtime
  /** Aborts when the user or the system wants the process to end. */
  readonly stop: AbortSignal
  /** Aborts when they ask a second time. */
  readonly stopNow: AbortSignal
}

/** A command as it was called. */
export interface Call<V extends AnyValues = AnyValues> extends Surroundings {
  readonly values: V
  readonly operands: readonly string[]
}

/** One command of the program. */
export interface Command {
  readonly name: string
  /** One line for the list of commands. */
  readonly summary: string
  /** Further paragraphs for the help of the command. */
  readonly about: readonly string[]
  /** Operands, such as `USER`. A name in brackets can be left out, and a last one with `...` repeated. */
  readonly operands?: readonly string[]
  readonly flags: Flags
  /** What the exit codes mean here, if it is more than {@link ExitCode} says. */
  readonly exitCodes: Readonly<Record<number, string>>
  /** Arguments of a typical call. */
  readonly example: string
  run(call: Call): Promise<ExitCode>
}

/** The user made a mistake in the call. The message names the option, what is allowed, and what came. */
export class UsageError extends Error {}
