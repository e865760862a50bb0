import test from 'ava'
import * as fc from 'fast-check'
import { box, defineClass, javaList, javaObject, javaString } from '../../../../lib/integrations/tomcat/java/classes.js'
import { encodeUtf } from '../../../../lib/integrations/tomcat/java/modified-utf8.js'
import { restore, store } from '../../../../lib/integrations/tomcat/java/stored-value.js'
import { JavaReader } from '../../../../lib/integrations/tomcat/java/stream-reader.js'
import { JavaWriter } from '../../../../lib/integrations/tomcat/java/stream-writer.js'
import { type JavaObject, textOf, valuesOf } from '../../../../lib/integrations/tomcat/java/tree.js'
import { actionOf, decodeDelta, encodeDelta } from '../../../../lib/integrations/tomcat/sessions/delta.js'
import { anyText } from '../../../helpers/any-text.js'

test('every string is stored as the stream that Java would write', async t => {
  const edges = fc.constantFrom('\0', 'é', '\ud800', 'a'.repeat(200), 'a'.repeat(65_535), 'a'.repeat(65_536))
  await fc.assert(
    fc.property(fc.oneof(edges, fc.string(), anyText()), text => {
      const stored = store(javaString(text))
      t.true(stored.endsWith(encodeUtf(text).toString('latin1')))
      t.is(textOf(new JavaReader(Buffer.from(stored, 'latin1')).object()), text)
      t.is(textOf(restore(stored)), text)
    }),
  )
})

test('two versions of a class with one name and serialVersionUID are not mixed up', t => {
  for (const field of ['old', 'old', 'new', 'newer', 'old']) {
    const cart = javaObject(defineClass('shop.Cart', '1', { [field]: 'I' }), { values: [7] })
    t.deepEqual([...valuesOf(restore(store(cart)) as JavaObject)], [[field, 7]])
  }
})

test('a value of a delta is stored alike, whether it is the first one or refers to earlier ones', async t => {
  const number = box('int', 7)
  const values = [number, javaList([number, javaString('a'), number]), javaString('é'), box('long', 7n)].map(store)
  await fc.assert(
    fc.property(fc.shuffledSubarray(values), chosen => {
      const actions = chosen.map((value, at) => actionOf('attribute', value, `name${at}`))
      t.deepEqual(decodeDelta(encodeDelta('ID', actions)), actions)
    }),
  )
})

test('a number that was read without its object is one object for all that refer to it', t => {
  const [first, second] = [box('long', 1n), box('long', -2n)]
  const stream = new JavaWriter().write(first).write(second).write(javaString('a')).write(second).write(second).done()
  const reader = new JavaReader(stream)
  reader.rememberBox(reader.object())
  t.deepEqual([reader.boxedValue(), reader.boxedValue(), textOf(reader.object())], [-2n, undefined, 'a'])
  const referred = reader.object() ?? null
  t.is(store(referred), store(second))
  t.is(reader.object(), referred)
})
