import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync } from 'node:fs'
import type { ClusterOptions } from '../../lib/index.js'
import { FINDER, Finder, meet } from './finder-driver.js'

/** The right host gets its private address only after its server has started. */
async function lateInterface(left: string, right: string): Promise<void> {
  const add = (host: string, address: string): unknown =>
    execFileSync('ip', ['-n', host, 'address', 'add', `${address}/24`, 'dev', 'eth0'])
  const membership = { service: 'static', members: ['10.8.0.1:4000', '10.8.0.2:4000'] } as const
  const guessing = new Finder(right, { name: 'right', membership })
  const { warnings } = await guessing.until('warning', found => found.warnings.length > 0)
  assert.match(warnings[0] ?? '', /announced at 10\.99\.0\.2:4000.*set receiver\.address/)
  await guessing.end()

  const options = { name: 'right', membership, receiver: { address: '10.8.0.2' } }
  const early = spawnSync('ip', ['netns', 'exec', right, process.execPath, FINDER, JSON.stringify(options)])
  assert.equal(early.status, 1, 'the start fails, so a supervisor repeats it')
  assert.match(String(early.stderr), /10\.8\.0\.2.*LISTEN_FAILED/s)
  add(left, '10.8.0.1')
  add(right, '10.8.0.2')
  const other = new Finder(left, { name: 'left', membership })
  await meet('an interface that comes up late', other, new Finder(right, options), ['10.8.0.1 4000', '10.8.0.2 4000'])
}

async function main(tag: string): Promise<void> {
  const [left, right] = [`${tag}l`, `${tag}r`]
  const addresses = ['10.99.0.1 4000', '10.99.0.2 4000']

  for (const address of ['0.0.0.0', '::']) {
    const options: ClusterOptions = {
      membership: { service: 'static', members: ['10.99.0.1:4000', '10.99.0.2:4000'] },
      receiver: { address },
    }
    await meet(
      `members that listen on ${address}`,
      new Finder(left, { ...options, name: 'left' }),
      new Finder(right, { ...options, name: 'right' }),
      addresses,
    )
  }

  // At first, the name leads each member to itself only, as it does when replicas are started one by one.
  const byName: ClusterOptions = { membership: { service: 'static', members: ['app:4000'] } }
  const replicas = [
    new Finder(left, { ...byName, name: 'left' }),
    new Finder(right, { ...byName, name: 'right' }),
  ] as const
  await Promise.all(replicas.map(replica => replica.until('alone', ({ members }) => members.length === 0)))
  appendFileSync(`/etc/netns/${left}/hosts`, '10.99.0.2 app\n')
  appendFileSync(`/etc/netns/${right}/hosts`, '10.99.0.1 app\n')
  await meet('one name for all replicas', ...replicas, addresses)

  for (const [how, security] of [
    ['', {}],
    [', encrypted', { secret: 'a secret that all members share' }],
  ] as const) {
    const members = ['10.99.0.2:5000']
    await meet(
      `a published port${how}`,
      new Finder(left, { ...security, name: 'left', membership: { service: 'static', members } }),
      new Finder(right, {
        ...security,
        name: 'right',
        membership: { service: 'static' },
        receiver: { address: '172.20.0.2', announce: '10.99.0.2:5000' },
      }),
      ['10.99.0.1 4000', '10.99.0.2 5000'],
    )
    await meet(
      `two hosts with IPv6 only${how}`,
      new Finder(`${tag}l6`, { ...security, name: 'left' }),
      new Finder(`${tag}r6`, { ...security, name: 'right' }),
      ['fd00:99::1 4000', 'fd00:99::2 4000'],
    )
  }

  const strangers = ['shop', 'blog'].map(group => new Finder(group === 'shop' ? left : right, { name: group, group }))
  const told = await Promise.all(strangers.map(one => one.until('warning', ({ warnings }) => warnings.length > 0)))
  for (const [at, [host, other, otherHost]] of [
    ['10.99.0.1', 'blog', '10.99.0.2'],
    ['10.99.0.2', 'shop', '10.99.0.1'],
  ].entries()) {
    const warning = told[at]?.warnings[0] ?? ''
    assert(warning.includes(`announced at ${host}:4000.`), warning)
    assert(warning.includes(`hears the group "${other}", ${other} at ${otherHost}:4000`), warning)
  }
  await Promise.all(strangers.map(one => one.end()))
  console.log('ok: two groups say that they hear each other')
  await lateInterface(left, right)
}

// If all members die, nothing is left to wait for. Only an `await` makes that a failure.
await main(process.argv[2] ?? '')
process.exit(0)
