import { styleText } from 'node:util'

/** Colours and weights that commands use. */
export type Style = 'bold' | 'dim' | 'red' | 'green'

/** Where a command writes to. */
export interface Terminal {
  /** Columns of the window. Unlimited if nobody looks at it, for example in a pipe. */
  readonly columns: number
  /** Whether a person looks at the output. */
  readonly isInteractive: boolean
  /** Writes a result. */
  print(text: string): void
  /** Writes a problem, or anything else that is no part of the result. */
  warn(text: string): void
  /** Replaces what was printed so far. In a pipe, it is printed below. */
  repaint(text: string): void
  /** Shows a line until the next output replaces it. Undefined if nobody looks at stderr. */
  readonly showProgress?: ((text: string) => void) | undefined
  /** What is piped into the command. */
  input(): AsyncIterable<Uint8Array>
  /** The text with a style, or as it is if colours are not wanted. */
  style(style: Style, text: string): string
}

const CLEAR = '\u001b[H\u001b[2J\u001b[3J'
const CLEAR_LINE = '\r\u001b[K'
/**
 * Characters that move the cursor, change the direction or hide text. Joiners are allowed after a character that is not ASCII,
 * because Persian, Indic scripts and emoji need them.
 */
export const HIDDEN = '(?<![^\\p{ASCII}\\p{C}])[\\u200c\\u200d]|(?![\\u200c\\u200d])\\p{C}'
const UNPRINTABLE = new RegExp(HIDDEN, 'gu')
const ESCAPED_IN_JSON = new RegExp(`(?!\\n)(?:${HIDDEN}|[\\p{Zl}\\p{Zp}])`, 'gu')

/** The output of this process. */
export class StandardTerminal implements Terminal {
  readonly isInteractive: boolean = process.stdout.isTTY === true
  /** Node reads `NO_COLOR`, `FORCE_COLOR` and the kind of terminal from the environment. */
  readonly #hasColours = this.isInteractive && process.stdout.hasColors()
  #hasProgress = false
  readonly showProgress: Terminal['showProgress'] =
    process.stderr.isTTY === true
      ? text => {
          process.stderr.write(CLEAR_LINE + printable(text))
          this.#hasProgress = true
        }
      : undefined

  constructor() {
    // `tribeline sessions | head` closes the pipe early, which is no error.
    process.stdout.on('error', () => process.exit())
  }

  get columns(): number {
    return process.stdout.columns ?? Number.POSITIVE_INFINITY
  }

  input(): AsyncIterable<Uint8Array> {
    return process.stdin
  }

  print(text: string): void {
    this.#clearProgress()
    process.stdout.write(`${text}\n`)
  }

  warn(text: string): void {
    this.#clearProgress()
    process.stderr.write(`${text}\n`)
  }

  repaint(text: string): void {
    process.stdout.write(`${this.isInteractive ? CLEAR : ''}${text}\n`)
  }

  style(style: Style, text: string): string {
    return this.#hasColours ? styleText(style, text) : text
  }

  end(code: number): void {
    process.stdout.write('', () => process.stderr.write('', () => process.exit(code)))
  }

  #clearProgress(): void {
    if (this.#hasProgress) process.stderr.write(CLEAR_LINE)
    this.#hasProgress = false
  }
}

/** Much of what is shown comes from the network. It must not move the cursor, or hide other text. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, '?')
}

/** JSON that is safe to print. `JSON.stringify` leaves control characters above U+001F and direction marks as they are. */
export function jsonOf(value: unknown, indent = 2): string {
  const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return JSON.stringify(value, undefined, indent).replace(ESCAPED_IN_JSON, found =>
    found.split('').map(escaped).join(''),
  )
}
