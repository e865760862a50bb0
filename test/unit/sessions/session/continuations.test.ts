import test from 'ava'
import type { Clock } from '../../../../lib/base/runtime/runtime.js'
import type { Channel } from '../../../../lib/channel/channel.js'
import { encodeText } from '../../../../lib/channel/wire/text.js'
import { Continuations } from '../../../../lib/sessions/session/continuations.js'

type Receive = (payload: Uint8Array) => string

/** Two members. `calls` shows what the second one does. */
function twoMembers() {
  const receivers: Receive[] = []
  const topic = (_name: string, { receive }: { receive: Receive }) => {
    const other = 2 - receivers.push(receive)
    return { send: (payload: Uint8Array) => receivers[other]?.(payload) }
  }
  const begin = (calls: string[]) =>
    new Continuations({
      clock: { monotonic: () => 0 } as Clock,
      channel: { topic } as unknown as Channel,
      end: lineage => calls.push(`end ${lineage}`),
      fetch: (id, isToEnd) => calls.push(`${isToEnd ? 'end' : 'load'} ${id}`),
      continued() {},
    })
  const calls: string[] = []
  return { here: begin([]), there: begin(calls), calls, receive: (text: string) => receivers[1]?.(encodeText(text)) }
}

test('another member can end a session by its former id or principal, whatever its new id is', t => {
  for (const id of ['new', 'with two spaces', 'two\nlines', 'ü'.repeat(256)]) {
    for (const how of ['copied', 'renamed'] as const) {
      for (const by of ['id', 'principal']) {
        const { here, there, calls } = twoMembers()
        here.add('1.lineage', { id: 'old', principal: 'ann' })
        here.announce('1.lineage', how, id)
        if (by === 'id') there.endAfterId('old')
        else there.endAfterPrincipal('ann', [])
        t.deepEqual(calls, ['end 1.lineage', `${how === 'copied' ? 'load' : 'end'} ${id}`])
      }
    }
  }
})

test('a member loads the last four sessions of an ended lineage, and only once', t => {
  const { here, there, calls } = twoMembers()
  for (const id of 'abcdef') here.announce('1.lineage', 'copied', id)
  for (const _twice of [1, 2]) there.ended('1.lineage')
  t.deepEqual(calls, ['load c', 'load d', 'load e', 'load f'])
})

test('a notice of another form is rejected', t => {
  const { receive } = twoMembers()
  for (const text of [
    'copied',
    'copied 1.a   ',
    'moved 1.a   id',
    'copied 1.a x  id',
    `copied 1.a   ${'x'.repeat(513)}`,
  ])
    t.is(receive(text), 'rejected', text)
})
