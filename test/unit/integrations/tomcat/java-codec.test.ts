import test from 'ava'
import { encodeFromJava, JAVA_CODEC } from '../../../../lib/integrations/tomcat/sessions/java-codec.js'

const written = (value: unknown): unknown[] => JAVA_CODEC.decode(JAVA_CODEC.encode(value)) as unknown[]

test('with Tomcat, only a value with parts from Java keeps its references', t => {
  const [list, entity] = [[1], { javaClass: 'shop.Entity', fields: {}, items: [] }]
  const fromJava = JAVA_CODEC.decode(encodeFromJava([list, list])) as unknown[]
  const values = [fromJava, [...fromJava, 'added'], [entity, entity], [list, list]]
  t.deepEqual(
    values.map(written).map(([first, second]) => first === second),
    [true, true, true, false],
  )
})
