import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { Host, until } from './host.js'

const JOIN_WITHIN_MS = 15_000
/** Limit after the firewall forgets the connections. The members have to notice it first. */
const REPLACED_WITHIN_MS = 4_000
/** Limit after the network works again. */
const EQUAL_WITHIN_MS = 2_000
const CUT_MS = 12_000
const SPLIT_MS = 60_000

let sessions = 0

/** Each member writes a session, and all have them all. */
async function converge(what: string, hosts: readonly Host[], withinMs: number): Promise<void> {
  const ids = hosts.map(() => `s${++sessions}`)
  await Promise.all(hosts.map((host, index) => host.ask({ op: 'create', id: ids[index]!, values: { by: 'me' } })))
  await equal(what, hosts, ids, withinMs)
}

async function equal(what: string, hosts: readonly Host[], ids: readonly string[], withinMs: number): Promise<void> {
  const tookMs = await until(what, withinMs, async () => {
    const dumps = await Promise.all(hosts.map(host => host.ask({ op: 'dump' })))
    const [first = '', ...others] = dumps.map(dump => JSON.stringify(dump.sessions))
    const isWhole = ids.every(id => dumps[0]?.sessions?.[id] !== undefined)
    return (
      isWhole && others.every(other => other === first) && dumps.every(dump => dump.members.length === hosts.length - 1)
    )
  })
  console.log(`${what}: ${tookMs} ms`)
}

function nft(host: Host, ...rules: readonly string[]): void {
  const ruleset = [
    'table inet fault {}',
    'delete table inet fault',
    'table inet fault {',
    'chain input { type filter hook input priority 0;',
    ...rules,
    '}',
    '}',
  ]
  execFileSync('ip', ['netns', 'exec', host.namespace, 'nft', '-f', '-'], { input: ruleset.join('\n') })
}

function drop(host: Host, from: readonly Host[]): void {
  nft(host, ...from.map(({ address }) => `ip saddr ${address} drop`))
}

/** Drops all further packets of the TCP connections that are open now, both ways, as a firewall that has restarted does. */
function forgetConnections(host: Host, other: Host): void {
  const lines = execFileSync('ip', ['netns', 'exec', host.namespace, 'ss', '-Htn'], { encoding: 'utf8' }).split('\n')
  const flows = lines
    .map(line => line.trim().split(/\s+/).slice(-2))
    .filter(([, remote]) => remote?.startsWith(other.address))
  assert(flows.length >= 2, 'there are connections to forget')
  const ports = (end = ''): string => end.slice(end.lastIndexOf(':') + 1)
  nft(
    host,
    ...flows.map(
      ([local, remote]) => `ip saddr ${other.address} tcp sport ${ports(remote)} tcp dport ${ports(local)} drop`,
    ),
  )
  nft(
    other,
    ...flows.map(
      ([local, remote]) => `ip saddr ${host.address} tcp sport ${ports(local)} tcp dport ${ports(remote)} drop`,
    ),
  )
}

async function forgotten([a, b]: readonly [Host, Host]): Promise<void> {
  forgetConnections(a, b)
  await converge('connections were forgotten, all is equal after', [a, b], REPLACED_WITHIN_MS)
  nft(a)
  nft(b)
}

async function oneWay([a, b]: readonly [Host, Host]): Promise<void> {
  drop(a, [b])
  const healAtMs = performance.now() + CUT_MS
  await b.ask({ op: 'create', id: 'cut', values: {} })
  await b.ask({ op: 'confirm', id: 'cut' })
  await until('the member that does not answer is named', 5_000, async () => {
    const { events = [] } = await b.ask({ op: 'dump' })
    return events.includes('a is silent')
  })
  const { tookMs = 0, outcome } = await b.ask({ op: 'confirm', id: 'cut' })
  console.log(`a write that nobody can confirm: ${outcome} after ${tookMs} ms`)
  assert(tookMs < 500)
  await a.ask({ op: 'create', id: 'other', values: {} })
  await delay(healAtMs - performance.now())
  nft(a)
  await equal('one direction was lost, all is equal after', [a, b], ['cut', 'other'], EQUAL_WITHIN_MS)
}

async function split(hosts: readonly [Host, Host, Host, Host]): Promise<void> {
  const [a, b, c, d] = hosts
  for (const host of [a, b]) drop(host, [c, d])
  for (const host of [c, d]) drop(host, [a, b])
  await delay(SPLIT_MS)
  for (const host of hosts) nft(host)
  await converge('a split of a minute ended, all is equal after', hosts, EQUAL_WITHIN_MS)
}

async function main(tag: string): Promise<void> {
  const host = (name: string, index: number): Host => new Host(`${tag}${name}`, name, `10.99.1.${index + 1}`)
  const [a, b] = ['a', 'b'].map(host) as [Host, Host]
  await Promise.all([a.reply(), b.reply()])
  await converge('two have joined', [a, b], JOIN_WITHIN_MS)
  await forgotten([a, b])
  await oneWay([a, b])
  const [c, d] = [host('c', 2), host('d', 3)]
  await Promise.all([c.reply(), d.reply()])
  await converge('four have joined', [a, b, c, d], JOIN_WITHIN_MS)
  await split([a, b, c, d])
}

// If all members die, nothing is left to wait for. Only an `await` makes that a failure.
await main(process.argv[2] ?? '')
process.exit(0)
