import type { Style, Terminal } from '../../../lib/cli/terminal.js'

/** Keeps what a command writes. */
export class MemoryTerminal implements Terminal {
  columns = 80
  isInteractive = false
  readonly printed: string[] = []
  readonly warned: string[] = []

  showProgress: ((text: string) => void) | undefined
  piped: string | Uint8Array = ''

  async *input(): AsyncIterable<Uint8Array> {
    yield typeof this.piped === 'string' ? Buffer.from(this.piped) : this.piped
  }

  print(text: string): void {
    this.printed.push(text)
  }

  warn(text: string): void {
    this.warned.push(text)
  }

  repaint(text: string): void {
    this.printed.push(text)
  }

  style(_style: Style, text: string): string {
    return text
  }
}
