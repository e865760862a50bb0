import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { ClusterOptions } from '../../lib/index.js'
import { containers } from './containers.js'
import { Finder, meet } from './finder-driver.js'

/** Limit from the first answer of the DNS until both members have both sessions. */
const JOINED_WITHIN_MS = 10_000
/** A member looks around several times in this time after it has met another. */
const WITHOUT_NAME_MS = 12_000
const PORT = 4_000

/** The DNS server of a host. It knows the names that it is given, and nothing else. */
class NameServer {
  readonly #folder = mkdtempSync(join(tmpdir(), 'names-'))
  readonly #child: ChildProcess

  constructor(namespace: string, address: string) {
    this.#write([])
    const options = [
      '--keep-in-foreground',
      '--conf-file=/dev/null',
      '--pid-file=',
      '--user=root',
      '--no-resolv',
      '--no-hosts',
      '--bind-interfaces',
      `--listen-address=${address}`,
      `--addn-hosts=${this.#file}`,
      '--local=/test/',
      // This name exists, but has no address.
      '--txt-record=empty.test,nothing',
      `--srv-host=_members._tcp.shop.test,left.test,${PORT}`,
      `--srv-host=_members._tcp.shop.test,right.test,${PORT}`,
    ]
    this.#child = spawn('ip', ['netns', 'exec', namespace, 'dnsmasq', ...options], { stdio: 'inherit' })
    process.once('exit', () => {
      this.#child.kill('SIGKILL')
      rmSync(this.#folder, { recursive: true })
    })
  }

  /** From now on, it knows these names: `address name` each. */
  answer(...names: readonly string[]): void {
    this.#write(names)
    this.#child.kill('SIGHUP')
  }

  /** It does not answer at all until `wake`. */
  sleep(): void {
    this.#child.kill('SIGSTOP')
  }

  wake(): void {
    this.#child.kill('SIGCONT')
  }

  get #file(): string {
    return join(this.#folder, 'hosts')
  }

  #write(names: readonly string[]): void {
    writeFileSync(this.#file, names.map(name => `${name}\n`).join(''))
  }
}

/** Two hosts, and how they reach each other. */
interface Hosts {
  readonly namespaces: readonly [string, string]
  readonly addresses: readonly [string, string]
}

function start({ namespaces: [left, right] }: Hosts, dns: string): readonly [Finder, Finder] {
  const options: ClusterOptions = { secret: 'a secret that all members share', membership: { service: 'static', dns } }
  return [new Finder(left, { ...options, name: 'left' }), new Finder(right, { ...options, name: 'right' })]
}

function has(...names: readonly string[]): (finding: { readonly sessions: readonly string[] }) => boolean {
  return ({ sessions }) => sessions.join() === names.join()
}

/** Both members start alone, with a session each. Then `appear` makes the name lead to them. */
async function late(what: string, hosts: Hosts, dns: string, limitMs: number, appear: () => void): Promise<void> {
  const [left, right] = start(hosts, dns)
  await Promise.all([left.until('alone', has('left')), right.until('alone', has('right'))])
  // They say so after some seconds. By then, they look around less often than at first.
  await Promise.all([left, right].map(finder => finder.until('warned', ({ warnings }) => warnings.length > 0)))
  appear()
  const startMs = performance.now()
  await Promise.all([left, right].map(finder => finder.until('joined', has('left', 'right'))))
  const tookMs = Math.round(performance.now() - startMs)
  await meet(
    `${what}: joined after ${tookMs} ms`,
    left,
    right,
    hosts.addresses.map(address => `${address} ${PORT}`),
  )
  assert(tookMs < limitMs, what)
}

async function main(tag: string): Promise<void> {
  const hosts: Hosts = { namespaces: [`${tag}l`, `${tag}r`], addresses: ['10.99.0.1', '10.99.0.2'] }
  const [left, right] = hosts.addresses
  const server = new NameServer(hosts.namespaces[0], left)
  const both = (name: string): string[] => [`${left} ${name}`, `${right} ${name}`]

  await late('a name that comes later', hosts, 'shop.test:4000', JOINED_WITHIN_MS, () =>
    server.answer(...both('shop.test')),
  )
  await late('a name without addresses', hosts, 'empty.test:4000', JOINED_WITHIN_MS, () =>
    server.answer(...both('empty.test')),
  )
  server.answer(...both('shop.test'))
  server.sleep()
  await late('a server that hangs', hosts, 'shop.test:4000', 2 * JOINED_WITHIN_MS, () => server.wake())
  await late('SRV records', hosts, '_members._tcp.shop.test', JOINED_WITHIN_MS, () =>
    server.answer(`${left} left.test`, `${right} right.test`),
  )

  // The left one finds only itself. Then nobody finds anybody, and both stay.
  server.answer(`${left} shop.test`)
  const members = start(hosts, 'shop.test:4000')
  await Promise.all(members.map(finder => finder.until('joined', has('left', 'right'))))
  server.answer()
  await delay(WITHOUT_NAME_MS)
  for (const { gone, members: others } of members.map(({ last }) => last))
    assert.deepEqual([gone, others.length], [0, 1])
  await meet('a name of one member only, which goes', ...members, [`${left} ${PORT}`, `${right} ${PORT}`])

  server.answer(...both('shop-members.default.svc.test'))
  await containers(hosts.namespaces, hosts.addresses)

  const hosts6: Hosts = { namespaces: [`${tag}l6`, `${tag}r6`], addresses: ['fd00:99::1', 'fd00:99::2'] }
  const server6 = new NameServer(hosts6.namespaces[0], hosts6.addresses[0])
  await late('AAAA records only', hosts6, 'shop.test:4000', JOINED_WITHIN_MS, () =>
    server6.answer(...hosts6.addresses.map(address => `${address} shop.test`)),
  )
  server6.answer(...hosts6.addresses.map(address => `${address} shop-members.default.svc.test`))
  await containers(hosts6.namespaces, hosts6.addresses)
}

// If all members die, nothing is left to wait for. Only an `await` makes that a failure.
await main(process.argv[2] ?? '')
process.exit(0)
