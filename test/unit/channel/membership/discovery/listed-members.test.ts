import test from 'ava'
import { InvalidOptionError } from '../../../../../lib/base/errors.js'
import { addressText } from '../../../../../lib/channel/membership/address-text.js'
import { ListedMembers } from '../../../../../lib/channel/membership/discovery/listed-members.js'

const NO_NAMES = { lookup: async () => [], services: async () => [] }

/** Looks around once; resolves with what was told when all look-ups are over. */
async function poll(discovery: ListedMembers): Promise<string[]> {
  const told: string[] = []
  discovery.find({
    found: endpoints => void told.push(endpoints.map(addressText).join()),
    failed: (asked, reason) => void told.push(`${asked} ${reason}`),
  })
  await new Promise(resolve => setImmediate(resolve))
  return told.sort()
}

test('a name stands for all of its addresses, and is looked up again each time', async t => {
  let addresses = ['10.0.0.1']
  const network = {
    ...NO_NAMES,
    lookup: async (name: string): Promise<string[]> => {
      if (name === 'app') return addresses
      throw Object.assign(new Error('no such name'), { code: 'ENOTFOUND' })
    },
  }
  const discovery = new ListedMembers(network, ['10.0.0.9:4000', 'app:4000', 'typo:4000', '[fd00::1]:4000'])
  t.deepEqual(await poll(discovery), ['10.0.0.1:4000', '10.0.0.9:4000,[fd00::1]:4000', 'typo:4000 ENOTFOUND'])
  addresses = ['10.0.0.2', 'fd00::2']
  t.is((await poll(discovery))[0], '10.0.0.2:4000,[fd00::2]:4000')
})

test('a name without addresses is told as one that failed', async t => {
  const discovery = new ListedMembers(NO_NAMES, [], ['app:4000', '_members._tcp.app'])
  t.deepEqual(await poll(discovery), ['_members._tcp.app no address', 'app:4000 no address'])
})

test('two names are looked up at a time, and none again before all are done', async t => {
  const open: (() => void)[] = []
  const network = {
    ...NO_NAMES,
    lookup: () => new Promise<string[]>(resolve => open.push(() => resolve([]))),
  }
  const discovery = new ListedMembers(network, ['a:1', 'b:1', 'c:1'])
  await poll(discovery)
  await poll(discovery)
  t.is(open.length, 2)
  open[0]?.()
  await poll(discovery)
  t.is(open.length, 3)
  open[1]?.()
  open[2]?.()
  await poll(discovery)
  await poll(discovery)
  t.is(open.length, 5)
})

test('what is no address is refused, with its place in the list', t => {
  for (const wrong of ['app', 'app:0', 'app:x', '::1', '[::1]', '', 4_000, null]) {
    const error = t.throws(() => new ListedMembers(NO_NAMES, ['a:1', wrong as string]), {
      instanceOf: InvalidOptionError,
    })
    t.is(error?.option, 'membership.members[1]')
  }
})
