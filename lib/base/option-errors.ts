import { InvalidOptionError } from './errors.js'

/** An InvalidOptionError for an argument. `remedy` is a sentence. */
export function invalidArgument(name: string, expected: string, got: unknown, remedy?: string): InvalidOptionError {
  const text = new InvalidOptionError(name, expected, got).message.replace('Option', 'Argument')
  return optionError(name, remedy === undefined ? text : `${text}. ${remedy}`)
}

/** An InvalidOptionError for an option that belongs into another block. */
export function misplacedOption(name: string, block: string): InvalidOptionError {
  return optionError(name, `Unknown option ${name}; did you mean ${block}.${name}?`)
}

/** An InvalidOptionError with a message of its own. */
export function optionError(option: string, message: string): InvalidOptionError {
  const error = Object.assign(new InvalidOptionError(option, '', undefined), { message })
  // The stack repeats the message.
  Error.captureStackTrace(error, optionError)
  return error
}
