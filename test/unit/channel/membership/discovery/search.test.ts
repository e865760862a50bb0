import test from 'ava'
import type { Endpoint } from '../../../../../lib/base/runtime/runtime.js'
import { addressText } from '../../../../../lib/channel/membership/address-text.js'
import type { DialResult } from '../../../../../lib/channel/membership/dial-book.js'
import type { AloneReport } from '../../../../../lib/channel/membership/discovery/isolation-detector.js'
import { Search } from '../../../../../lib/channel/membership/discovery/search.js'
import type { Member } from '../../../../../lib/channel/membership/member.js'
import { VirtualClock } from '../../../../helpers/virtual-clock.js'

const member = (name: string, host: string): Member => ({ id: name.repeat(32), name, host, port: 4_000 })
const [a, b, c] = [member('a', '10.0.0.1'), member('b', '10.0.0.2'), member('c', '10.0.0.3')]
const SELF: DialResult = { kind: 'refused', reason: 'self', detail: 'the caller itself' }
const REFUSED: DialResult = { kind: 'failed', end: 'refused' }

function welcome(from: Member, ...known: Member[]): DialResult {
  const rest = { protocol: 1, incarnation: 0, clusterTime: 0, clockSettled: true }
  const list = known.map(other => ({ member: other, absent: false }))
  return { kind: 'welcome', welcome: { kind: 'welcome', member: from, known: list, ...rest } }
}

/** Member `a`, which searches among addresses that answer as told. */
class Lone {
  readonly clock = new VirtualClock()
  readonly asked: string[] = []
  readonly hints: string[] = []
  readonly reports: AloneReport[] = []
  members: Member[] = []
  answers: Record<string, () => DialResult> = {}
  isRunning = true
  resolves = false
  #random = 0
  readonly search: Search

  constructor(endpoints?: () => readonly Endpoint[], failed?: string) {
    this.search = new Search({
      clock: this.clock,
      random: {
        bytes: length => new Uint8Array(length),
        uint32: () => (this.#random = (this.#random * 5 + 1) % 65_536),
      },
      discovery: endpoints && {
        find: handlers => {
          handlers.found(endpoints())
          if (failed !== undefined) handlers.failed(failed, 'ENOTFOUND')
          if (this.resolves && failed !== undefined) handlers.found([a], failed)
        },
      },
      guess: (_endpoint, _listedPort, settled) => settled(REFUSED),
      probe: (_endpoint, done) => done(false),
      group: 'shop',
      local: () => a,
      members: () => this.members,
      ownAddresses: () => [],
      running: () => this.isRunning,
      ask: (endpoint, settled) => {
        this.asked.push(endpoint.host)
        settled((this.answers[endpoint.host] ?? (() => REFUSED))())
      },
      hint: ({ name }) => void this.hints.push(name),
      after: this.clock.after,
      linkTo: () => 'none',
      alone: report => void this.reports.push(report),
    })
    this.search.start()
  }
}

test('an address that leads to this member is asked again, until another answers there and after that', t => {
  let count = 0
  const balancer = { host: '10.0.0.100', port: 4_000 }
  const it = new Lone(() => [balancer])
  it.answers[balancer.host] = () => (++count < 4 ? SELF : welcome(b, c))
  it.clock.advance(20_000)
  t.deepEqual(it.hints.slice(0, 2), ['b', 'c'])
  it.members = [b, c]
  it.search.joined(b)
  const before = it.asked.length
  it.clock.advance(600_000)
  t.true(it.asked.length >= before + 10)
  t.true(it.asked.length <= before + 26)
  t.deepEqual(it.reports, [])
})

test('a lone member looks around every few seconds, and soon again after it has met another', t => {
  let looks = 0
  const it = new Lone(() => {
    looks++
    return []
  })
  it.clock.advance(600_000)
  t.true(looks >= 150, `${looks}`)
  it.members = [b]
  it.search.joined(b)
  looks = 0
  it.clock.advance(10_000)
  t.true(looks >= 2, `${looks}`)
  it.clock.advance(600_000)
  t.true(looks <= 26, `${looks}`)
})

test('an address that is heard is asked once, unless it is that of a member or of this one', t => {
  const it = new Lone()
  it.members = [b]
  for (const { host, port } of [a, b, c, c]) it.search.found([{ host, port }], 'heard')
  t.deepEqual(it.asked, [c.host])
})

test('live members and this one are not asked; what a name stands for later is', t => {
  let endpoints: Endpoint[] = [a, b]
  const it = new Lone(() => endpoints)
  t.deepEqual(it.asked, [b.host])
  it.members = [b]
  it.asked.length = 0
  it.clock.advance(20_000)
  t.deepEqual(it.asked, [])
  endpoints = [a, b, c]
  it.answers[c.host] = () => welcome(c)
  it.clock.advance(60_000)
  t.true(it.hints.includes('c'))
})

test('addresses without an answer are asked less and less often, and no more once the member has ended', t => {
  const it = new Lone(() => [b])
  it.clock.advance(600_000)
  t.true(it.asked.length > 10 && it.asked.length < 130, `${it.asked.length}`)
  it.isRunning = false
  const { length } = it.asked
  it.clock.advance(60_000)
  t.is(it.asked.length, length)
})

test('after five seconds a lone member tells once whom it asked and what it heard', t => {
  const it = new Lone(() => [b, c], 'typo:4000')
  it.search.stranger({ group: 'blog\n', member: member('x', '10.0.0.7') })
  it.search.stranger({ group: 'shop', member: member('y', '10.0.0.8') })
  it.clock.advance(4_900)
  t.deepEqual(it.reports, [])
  it.clock.advance(600_000)
  t.deepEqual(it.reports, [
    {
      local: a,
      group: 'shop',
      asked: [
        { address: addressText(b), answer: 'refuses connections' },
        { address: addressText(c), answer: 'refuses connections' },
        { address: 'typo:4000', answer: 'cannot be looked up (ENOTFOUND)' },
      ],
      heard: ['the group "blog\\n", x at 10.0.0.7:4000', 'another version of the protocol, y at 10.0.0.8:4000'],
    },
  ])
})

test('a member that announces an address where it cannot be reached is named', t => {
  const it = new Lone(() => [b])
  it.answers[b.host] = () => welcome(member('b', '127.0.0.1'))
  it.search.dialled({ host: '127.0.0.1', port: 4_000 }, SELF)
  it.clock.advance(5_000)
  t.deepEqual(it.reports[0]?.asked, [
    { address: '127.0.0.1:4000', answer: 'is announced by another member and leads back to this one' },
  ])
})

test('a member that has the address of this one is named', t => {
  const it = new Lone(() => [b])
  it.answers[b.host] = () => welcome({ ...b, host: a.host })
  it.clock.advance(5_000)
  t.regex(it.reports[0]?.asked[0]?.answer ?? '', /^is b, which announces the address of this member$/)
})

test('a single server on purpose is left alone', t => {
  const withoutList = new Lone()
  withoutList.clock.advance(600_000)
  const onlyItself = new Lone(() => [a, { host: '10.0.0.100', port: 4_000 }])
  onlyItself.answers['10.0.0.100'] = () => SELF
  onlyItself.clock.advance(600_000)
  t.deepEqual([...withoutList.reports, ...onlyItself.reports], [])
})

test('a name that leads to this member only after a while is no reason for a report', t => {
  const it = new Lone(() => [], 'shop.test:4000')
  it.resolves = true
  it.clock.advance(600_000)
  t.deepEqual(it.reports, [])
})

test('a member that met another in time tells nothing, also when that one leaves', t => {
  const it = new Lone(() => [b])
  it.clock.advance(3_000)
  it.search.joined(b)
  it.clock.advance(600_000)
  t.deepEqual(it.reports, [])
})
