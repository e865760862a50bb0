import test from 'ava'
import { createNodeRuntime } from '../../../../lib/base/runtime/node-runtime.js'
import { JavaReader } from '../../../../lib/integrations/tomcat/java/stream-reader.js'
import { decodeDelta, encodeDelta } from '../../../../lib/integrations/tomcat/sessions/delta.js'
import { encodeMessage } from '../../../../lib/integrations/tomcat/sessions/messages.js'
import { decodeState, encodeState } from '../../../../lib/integrations/tomcat/sessions/state.js'
import { settingsOf } from '../../../../lib/integrations/tomcat/settings.js'
import { Chain } from '../../../../lib/integrations/tomcat/tribes/chain.js'
import { type Encryption, encrypt } from '../../../../lib/integrations/tomcat/tribes/encrypt.js'
import { decodeData, encodeData, FrameSplitter, frameOf } from '../../../../lib/integrations/tomcat/tribes/frames.js'
import { fragmentation, gzip } from '../../../../lib/integrations/tomcat/tribes/interceptors.js'
import { decodeMember, encodeMember, normalized } from '../../../../lib/integrations/tomcat/tribes/member-package.js'
import { encodeRpc, readRequest } from '../../../../lib/integrations/tomcat/tribes/rpc.js'
import { dataIn, messageIn, vector, vectorNames } from './vectors.js'

const KEY = 'cafebabedeadbeefbeefcafecafebabe'
const runtime = createNodeRuntime()

test('heartbeats are read and written as Tomcat does', t => {
  for (const name of vectorNames(/^(heartbeat|shutdown)_(plain|ipv6)/))
    t.deepEqual(encodeMember(decodeMember(vector(name))), vector(name), name)
  t.like(decodeMember(vector('shutdown_payload_domain')), {
    host: '127.0.0.1',
    port: 4001,
    aliveMs: 2019,
    domain: 'staging-domain',
    payload: 'payload-of-node-2',
    isLeaving: true,
  })
  t.deepEqual(['::1', 'FD00:0:0:0:0:0:0:0a', 'fd00::', '1:2:3:4:5:6:7:8'].map(normalized), [
    '::1',
    'fd00::a',
    'fd00::',
    '1:2:3:4:5:6:7:8',
  ])
})

test('frames are found wherever the bytes are cut', t => {
  const frames = vectorNames(/^(?!heartbeat|shutdown|ser_|ack|fail_ack)/).map(vector)
  const all = Buffer.concat(frames)
  for (const step of [1, 11, 1_000, all.length]) {
    const splitter = new FrameSplitter(() => 10_000)
    const found: Buffer[] = []
    for (let at = 0; at < all.length; at += step)
      splitter.push(all.subarray(at, at + step), body => found.push(frameOf(encodeData(decodeData(body)))))
    t.true(all.equals(Buffer.concat(found)))
  }
  t.throws(() => new FrameSplitter(() => 10).push(all, () => {}), { message: /exceeds maxMessageBytes/ })
})

for (const mode of ['gcm', 'cbc', 'cfb', 'ofb'] as const) {
  test(`encryption with ${mode} gives the bytes of Tomcat, and refuses replays, old messages and other keys`, t => {
    const data = dataIn(`encrypt_${mode}128`)
    const at = (laterMs: number, key = KEY) =>
      encrypt(
        { key: Buffer.from(key, 'hex'), mode, hasTimestamp: true },
        { ...runtime.clock, wall: () => data.sentAtMs + laterMs },
        { uint32: () => 0, bytes: length => data.message.subarray(0, length) },
      )
    const interceptor = at(0)
    const plain = interceptor.receive(data)!
    t.is(String(plain.message), 'hello tribes')
    t.deepEqual(interceptor.send(plain), data)
    t.is(interceptor.receive(data), undefined)
    t.throws(() => at(61_000).receive(data), { message: /time is wrong/ })
    t.throws(() => at(0, '00'.repeat(16)).receive(data), { message: /cannot be decrypted/ })
  })
}

test('the form of the encryption follows from the version', t => {
  const forms = {
    '8.5.100': 'cbc false',
    '9.0.118': 'cbc false',
    '9.0.119': 'cbc true',
    '9.0.121': 'gcm true',
    '10.0.27': 'cbc false',
    '10.1.56': 'cbc true',
    '10.1.58': 'gcm true',
    '11.0.22': 'cbc false',
    '11.0.25': 'gcm true',
    '12.0.0-M1': 'gcm true',
  }
  for (const [version, form] of Object.entries(forms)) {
    const { mode, hasTimestamp } = settingsOf({ context: '', version, interceptors: [{ type: 'encrypt', key: KEY }] })
      .chain[0] as Encryption
    t.is(`${mode} ${hasTimestamp}`, form, version)
  }
})

test('gzip and fragments are undone within a limit', t => {
  t.is(String(gzip(() => 400).receive({ ...dataIn('gzip_400a'), options: 0 })?.message), 'a'.repeat(400))
  t.is(String(gzip(() => 400).receive(dataIn('gzip_below_min'))?.message), 'hello tribes')
  t.throws(() => gzip(() => 399).receive(dataIn('gzip_400a')), { message: /maxMessageBytes/ })
  const fragments = [2, 0, 0, 1].map(index => dataIn(`fragment_${index}_of_3`))
  t.deepEqual(
    fragments.map(fragmentation(10_000).receive).map(data => data && String(data.message)),
    [undefined, undefined, undefined, '0123456789abcdefghijklmnopqrstuvwxyzABCD'],
  )
  t.throws(() => fragments.map(fragmentation(300).receive), { message: /maxMessageBytes/ })
})

test('probes and notices pass no encryption', t => {
  const chain = new Chain([{ key: Buffer.alloc(16), mode: 'gcm', hasTimestamp: true }], runtime, () => 1_000)
  const names = ['probe_tcp_failure_detector', 'tcp_ping', 'static_member_start', 'static_member_stop']
  t.deepEqual(
    names.map(name => chain.receive(dataIn(name))),
    [undefined, undefined, 'start', 'stop'],
  )
})

test('requests and messages about sessions are written as Tomcat writes them', t => {
  const { message } = dataIn('rpc_request')
  t.deepEqual(encodeRpc('request', readRequest(new JavaReader(message).object()!)!), message)
  for (const name of vectorNames(/^session_(?!no_context)/))
    t.true(encodeMessage(messageIn(name)).equals(dataIn(name).message), name)
})

test('deltas and states keep their content', t => {
  for (const { fullId, data } of vectorNames(/^session_delta/).map(messageIn))
    t.deepEqual(decodeDelta(encodeDelta(fullId, decodeDelta(data!))), decodeDelta(data!))
  const sessions = [...decodeState(messageIn('session_all_session_data_two').data!)].filter(one => one !== undefined)
  t.is(sessions.length, 2)
  const [first] = sessions[0]!
  first.expectedId = [...first.attributes.values()][0]
  t.truthy(first.expectedId)
  t.deepEqual([...decodeState(encodeState(sessions))], sessions)
})

test('a wrong option is named, and a key is never shown', t => {
  const refused: [object, RegExp][] = [
    [{ context: undefined }, /^Option context must/],
    [{ context: 'shop' }, /^Option context must/],
    [{ membership: { service: 'static' } }, /^Option membership.members must/],
    [{ membership: { service: 'static', members: [{ host: 'a' }] } }, /members\[0\].port must/],
    [{ receiver: { address: '0.0.0.0' } }, /^Option receiver.address must/],
    [{ types: { id: 'Long' } }, /^Option types.id must/],
    [{ interceptors: [{ type: 'order' }] }, /interceptors\[0\].type must .*got "order"/],
    [{ interceptors: [{ type: 'encrypt', key: KEY }] }, /^Option version must/],
    [{ interceptors: [{ type: 'encrypt', key: `${KEY}0` }] }, /got "33 characters"$/],
    [
      { version: '9.0.70', interceptors: [{ type: 'encrypt', key: KEY, algorithm: 'AES/ECB/PKCS5Padding' }] },
      /algorithm must/,
    ],
  ]
  for (const [options, message] of refused)
    t.throws(() => settingsOf({ context: '/shop', ...options }), { code: 'INVALID_OPTION', message })
})
