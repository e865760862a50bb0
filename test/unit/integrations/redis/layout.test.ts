import test from 'ava'
import { fieldOf, nameOf } from '../../../../lib/integrations/database/stored-session.js'
import { nextId, RedisLayout } from '../../../../lib/integrations/redis/layout.js'

test('attribute names survive as hash fields, and never look like those of the library', t => {
  for (const name of ['cart', '~v', '~~', '', 'é~', '\u0000principal', '\u0000@shop\u0000cart']) {
    t.is(nameOf(fieldOf(name)), name)
  }
  t.is(fieldOf('\u0000principal'), '~principal')
  t.is(fieldOf('~v'), '~~v')
})

test('a session keeps its place in a Redis Cluster when it gets a new id', t => {
  const layout = new RedisLayout('tl:')
  const old = 'abcdefgh'
  const id = nextId('ABCDEFGH', old)
  t.is(layout.session(old), 'tl:{efgh}abcdefgh')
  t.is(layout.session(id), 'tl:{efgh}ABCDefgh')
  for (const one of [old, id, 'x', 'a}b{c', 'shop:{}']) t.is(layout.idOf(layout.session(one)), one)
})
