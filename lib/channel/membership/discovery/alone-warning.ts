import { warn } from '../../../base/warnings.js'
import { addressText, isLoopback } from '../address-text.js'
import type { AloneReport } from './solitude.js'

/** Parts of a list that a warning names. The event has all of them. */
const NAMED_MAX = 5

/** Says by a process warning that this member is alone, and what may be wrong. */
export function warnAlone(report: AloneReport): void {
  warn('TRIBELINE_ALONE', textOf(report))
}

function textOf({ local, group, asked, heard }: AloneReport): string {
  const answers = asked.map(({ address, answer }) => `${address} ${answer}`)
  return [
    `The member ${local.name} has found no other of its group, ${JSON.stringify(group)}, and goes on looking`,
    `It is announced at ${addressText(local)}${isLoopback(local.host) ? ', which only this host reaches' : ''}`,
    answers.length > 0
      ? `Of the addresses it asked, ${named(answers)}`
      : 'It has no addresses to ask (membership.members)',
    heard.length > 0 ? `It hears ${named(heard)}` : 'It hears no other group or version',
  ].join('. ')
}

function named(list: readonly string[]): string {
  const rest = list.length - NAMED_MAX
  return list.slice(0, NAMED_MAX).join('; ') + (rest > 0 ? `; and ${rest} more` : '')
}
