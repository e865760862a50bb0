import test, { type ExecutionContext } from 'ava'
import { IS_SHORT } from './seed.js'

/** Registers a test that takes more than five seconds, and has no seeds or set-ups to sample. Only a full run has it. */
export function costly(title: string, body: (t: ExecutionContext) => void | Promise<void>): void {
  if (!IS_SHORT) test.serial(title, body)
}
