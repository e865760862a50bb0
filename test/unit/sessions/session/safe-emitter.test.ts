import test from 'ava'
import { SafeEmitter } from '../../../../lib/sessions/session/safe-emitter.js'

test('hears is true while an event has a listener', t => {
  const emitter = new SafeEmitter<{ one: []; other: [] }>(() => t.fail())
  const listener = (): void => {}
  t.false(emitter.hears('one'))
  emitter.on('one', listener)
  t.true(emitter.hears('one'))
  t.false(emitter.hears('other'))
  emitter.off('one', listener)
  t.false(emitter.hears('one'))
  emitter.once('other', listener)
  t.true(emitter.hears('other'))
  emitter.emit('other')
  t.false(emitter.hears('other'))
})
