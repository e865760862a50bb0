import test from 'ava'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { EXCESSIVE } from '../helpers/excessive-values.js'
import { StateGroup } from '../helpers/state-group.js'

class Payload extends Uint8Array {}

/** One way to pass a value from one member to another. `subject` is how its errors name the value. */
interface Way {
  readonly subject: string
  write(value: unknown): unknown
  read(): unknown
}

test('maps and messages keep references, ignore the toJSON of a plain object, and refuse what exceeds a limit', async t => {
  const group = new StateGroup({
    open: cluster => [cluster.map('quotes'), cluster.presence('rooms'), cluster.pubsub('news')],
  })
  const [a, b] = await group.inOrder('a', 'b')
  let [received, reply]: unknown[] = []
  const receive = (value: unknown): void => void (received = value)
  const message = { subject: 'The message', read: () => received }
  b.pubsub('news').subscribe('tea', receive)
  b.channel.on('message', receive)
  b.channel.rpc('take', receive)
  b.channel.rpc('give', () => reply)
  const [take, give] = [a.channel.rpc('take'), a.channel.rpc('give')]
  const [here, there] = [new KeyvTribeline({ cluster: a }), new KeyvTribeline({ cluster: b })]
  await group.run(2_000)
  const ways: Record<string, Way> = {
    map: {
      subject: '"tea" in .*quotes',
      write: value => a.map('quotes').set('tea', value),
      read: () => b.map('quotes').get('tea'),
    },
    Keyv: { subject: '".*tea" in .*keyv', write: value => here.set('tea', value), read: () => there.get('tea') },
    presence: {
      subject: '"tea" in .*rooms',
      write: value => a.presence('rooms').track('tea', value),
      read: () => b.presence('rooms').list('tea')[0]?.value,
    },
    publish: { ...message, write: value => a.pubsub('news').publish('tea', value) },
    send: { ...message, write: value => a.channel.send(value) },
    request: { ...message, write: value => take.call(b.channel.local, value) },
    reply: {
      ...message,
      async write(value) {
        reply = value
        receive(await give.call(b.channel.local, 1))
      },
    },
  }
  async function settled(act: () => unknown): Promise<unknown> {
    const [[result]] = await Promise.all([Promise.allSettled([(async () => act())()]), group.run(2_000)])
    if (result.status === 'rejected') throw result.reason
    return result.value
  }

  for (const [name, { subject, write, read }] of Object.entries(ways)) {
    received = undefined
    const bytes = Payload.of(7)
    await settled(() => write({ bytes, again: bytes, toJSON: () => 'hidden' }))
    const value = (await settled(read)) as Record<string, unknown>
    t.deepEqual([value.bytes, value.again === value.bytes], [Uint8Array.of(7), true], name)
    for (const [kind, [unit, make]] of Object.entries(EXCESSIVE)) {
      const error = await t.throwsAsync(
        settled(() => write(make())),
        { message: new RegExp(`${subject}.* ${unit}`) },
        `${name}: ${kind}`,
      )
      t.is(Reflect.get(error, 'code'), name === 'reply' ? 'RPC_FAILED' : 'MESSAGE_TOO_LARGE')
    }
  }
})
