import test from 'ava'
import type { Network } from '../../../../lib/base/runtime/runtime.js'
import { addressText, parseAddress } from '../../../../lib/channel/membership/address-text.js'
import { announcedEndpoint, multicastGroup, ownAddress } from '../../../../lib/channel/membership/own-address.js'

/** A host with these addresses besides loopback. */
function host(...addresses: string[]): Pick<Network, 'addresses'> {
  const all = ['127.0.0.1', '::1', ...addresses]
  return {
    addresses: () =>
      all.map((address, place) => ({ address, family: address.includes(':') ? 'IPv6' : 'IPv4', internal: place < 2 })),
  }
}

const both = host('fe80::1', 'fd00::5', '10.0.0.5', '10.0.1.5')
const onlyIPv6 = host('fe80::1', 'fd00::5')

test('the own address is one that others reach: IPv4 first, then IPv6, and never a link-local one', t => {
  t.is(ownAddress(both), '10.0.0.5')
  t.is(ownAddress(onlyIPv6), 'fd00::5')
  t.is(ownAddress(host('fe80::1')), '127.0.0.1')
  t.is(ownAddress(host()), '127.0.0.1')
})

test('whoever listens on all addresses announces one of them', t => {
  const announced = (address: string, network: Pick<Network, 'addresses'>): string =>
    addressText(announcedEndpoint({ host: address, port: 4_001 }, 'auto', network))
  t.is(announced('0.0.0.0', both), '10.0.0.5:4001')
  t.is(announced('::', both), '10.0.0.5:4001')
  t.is(announced('::', onlyIPv6), '[fd00::5]:4001')
  t.is(announced('0.0.0.0', onlyIPv6), '127.0.0.1:4001')
  t.is(announced('10.0.1.5', both), '10.0.1.5:4001')
})

test('what receiver.announce says goes before everything else', t => {
  const announced = (announce: string): string =>
    addressText(announcedEndpoint({ host: '0.0.0.0', port: 4_001 }, announce, both))
  t.is(announced('node1.example'), 'node1.example:4001')
  t.is(announced('node1.example:5000'), 'node1.example:5000')
  t.is(announced('fd00::9'), '[fd00::9]:4001')
  t.is(announced('[fd00::9]:5000'), '[fd00::9]:5000')
})

test('a host with IPv6 only joins the IPv6 group that ends as the IPv4 one', t => {
  t.is(multicastGroup('228.0.0.4', 1, both), '228.0.0.4')
  t.is(multicastGroup('228.0.0.4', 1, host()), '228.0.0.4')
  t.is(multicastGroup('228.0.0.4', 1, onlyIPv6), 'ff12::e400:4')
  t.is(multicastGroup('239.1.2.255', 2, onlyIPv6), 'ff15::ef01:2ff')
})

test('addresses are read as people write them', t => {
  t.deepEqual(parseAddress('app:4000'), { host: 'app', port: 4_000 })
  t.deepEqual(parseAddress('[::1]:4000'), { host: '::1', port: 4_000 })
  t.deepEqual(parseAddress('[fe80::1%eth0]:4000'), { host: 'fe80::1%eth0', port: 4_000 })
  t.deepEqual(parseAddress('::ffff:10.0.0.1'), { host: '::ffff:10.0.0.1', port: undefined })
  t.deepEqual(parseAddress('1:2:3:4:5:6:7:8'), { host: '1:2:3:4:5:6:7:8', port: undefined })
  const wrong = [
    '',
    'a b',
    'a:b',
    'a:0',
    'a:65536',
    'a:',
    ':4000',
    '1:2:3',
    '[a]:1',
    '[::1',
    'a/b',
    'a:1:2',
    7,
    null,
    [],
  ]
  for (const text of wrong) t.is(parseAddress(text), undefined, String(text))
})
