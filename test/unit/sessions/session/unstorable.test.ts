import test from 'ava'
import { SessionValueError } from '../../../../lib/base/errors.js'
import { AttributeScope } from '../../../../lib/sessions/session/attribute-scope.js'
import { oneManager } from '../../../helpers/session-managers.js'

test('a commit with a value that cannot be encoded names the attribute and writes nothing', t => {
  const { sessions } = oneManager()
  const session = sessions.create({ attributes: [['n', 1]] })
  session.set('n', 2).set('token', Symbol('secret'))
  const error = t.throws(() => sessions.commit(session), { instanceOf: SessionValueError, code: 'SESSION_VALUE' })
  t.is(error?.attribute, 'token')
  t.regex(error?.message ?? '', /^The session attribute "token" cannot be stored: /)
  t.true(error?.cause instanceof Error)
  t.is(sessions.find(session.id)?.get('n'), 1)
  session.delete('token')
  sessions.commit(session)
  t.is(sessions.find(session.id)?.get('n'), 2, 'the view goes on without it')
})

test('the error has the application’s name of the attribute', t => {
  const { sessions } = oneManager()
  const { id } = sessions.create()
  const scope = new AttributeScope({ application: 'shop' })
  const session = sessions.find(id, { scope })!
  session.set('token', Symbol('secret'))
  t.is(t.throws(() => sessions.commit(session), { instanceOf: SessionValueError })?.attribute, 'token')
})

test('the error also names the attribute if a merge function returned the value', t => {
  const { sessions } = oneManager({ merge: () => Symbol('merged') })
  const { id } = sessions.create({ attributes: [['n', 1]] })
  const [first, second] = [sessions.find(id)!, sessions.find(id)!]
  first.set('n', 2)
  sessions.commit(first)
  second.set('n', 3)
  t.is(t.throws(() => sessions.commit(second), { instanceOf: SessionValueError })?.attribute, 'n')
  t.is(sessions.find(id)?.get('n'), 2)
})
