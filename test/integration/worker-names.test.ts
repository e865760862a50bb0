import test from 'ava'
import { freePorts, isFree } from '../../examples/demo/free-port.js'
import { InvalidOptionError } from '../../lib/index.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'

test('processes with one configuration get different names, and a new process the name that is free', async t => {
  const join = loopbackGroup(t)
  const start = (): ReturnType<typeof join> => join('web-{worker}', { receiver: { port } })
  const port = await freePorts(3)
  const [first, second, third] = [await start(), await start(), await start()]
  t.deepEqual(
    [first, second, third].map(({ name }) => name),
    ['web-0', 'web-1', 'web-2'],
  )
  await second.leave()
  await until(() => isFree(port + 1))
  t.is((await start()).name, 'web-1')
  t.deepEqual(
    third.members.map(({ name }) => name),
    ['web-0', 'web-1'],
  )
})

test('a number needs a first port to count from', async t => {
  await t.throwsAsync(loopbackGroup(t)('web-{worker}', { receiver: { port: 0 } }), { instanceOf: InvalidOptionError })
})
