/**
 * Rolling updates of examples/container.mjs, with one network namespace for each pod. As Kubernetes does, it sends requests to the
 * pods that are ready, and stops an old pod as soon as a new one is. `rollouts.js [FAULT]` needs root, nftables and dnsmasq, and a
 * network namespace of its own.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { temporaryFolder } from '../helpers/temporary-folder.js'
import { until } from '../netns/host.js'
import { ask, Visitors } from './visitors.js'

const VOLUMES = temporaryFolder()
const PROGRAM = fileURLToPath(new URL('../../../examples/container.mjs', import.meta.url))
const GATEWAY = '10.98.0.1'

interface Fault {
  /** What `/ready` says. */
  readonly reason: RegExp
  /** For how long it says so before the repair. */
  readonly lastsMs: number
  /** An nftables rule for all packets of a new pod. */
  readonly rule?: string
  readonly secret?: string
  /** For all pods. Otherwise the old ones would find the new ones. */
  readonly stopsDns?: boolean
}

interface PodOptions extends Partial<Fault> {
  /** Members reach each other only on a second network, with IPv6, and are not told which address to use. */
  readonly hasTwoNetworks?: boolean
  /** DNS lists it only once it is ready, so it has to go by its route to the others. */
  readonly isListedLate?: boolean
}

/** Longer than `discoveryTimeoutMs`. */
const STALL_MS = 12_000
const FAULTS: Record<string, Fault> = {
  'late proxy': { reason: /discovering/, lastsMs: 3_000, rule: 'tcp dport 4000 reject with tcp reset' },
  'wrong secret': { reason: /rejected/, lastsMs: STALL_MS, secret: 'the secret of another environment' },
  'failing DNS': { reason: /dns failure/, lastsMs: STALL_MS, stopsDns: true },
  // The first message of TLS is already too large.
  'large packets': { reason: /state transfer|handshake timeout/, lastsMs: STALL_MS, rule: 'meta length > 1300 drop' },
  'large packets after the handshake': {
    reason: /state transfer/,
    lastsMs: STALL_MS,
    rule: 'ct bytes > 5000 meta length > 1300 drop',
  },
}

const cleanUps: (() => unknown)[] = []
const pods = new Set<Pod>()
const hostsFile = join(mkdtempSync(join(tmpdir(), 'rollout-')), 'hosts')
let podCount = 0

function ip(line: string, input = ''): void {
  execFileSync('ip', line.split(' '), { input })
}

function started(child: ChildProcess): ChildProcess {
  cleanUps.unshift(() => child.kill('SIGKILL'))
  return child
}

/** A headless service that also publishes pods that are not ready. */
function publish(): void {
  writeFileSync(hostsFile, [...pods].map(({ listed }) => `${listed} shop.test\n`).join(''))
  nameServer.kill('SIGHUP')
}

class Pod {
  readonly address = `10.98.0.${++podCount + 1}`
  readonly url = `http://${this.address}:8080/`
  readonly listed: string
  readonly #namespace = `tr${process.pid}-${podCount}`
  readonly #child: ChildProcess

  constructor({ rule, secret = 'a secret that all members share', hasTwoNetworks, isListedLate }: PodOptions = {}) {
    const namespace = this.#namespace
    ip(`netns add ${namespace}`)
    mkdirSync(`/etc/netns/${namespace}`, { recursive: true })
    cleanUps.push(
      () => ip(`netns del ${namespace}`),
      () => rmSync(`/etc/netns/${namespace}`, { recursive: true }),
    )
    writeFileSync(`/etc/netns/${namespace}/resolv.conf`, `nameserver ${GATEWAY}\noptions timeout:1\n`)
    ip(`link add pod${podCount} master pods up type veth peer name eth0 netns ${namespace}`)
    ip(`-n ${namespace} -batch -`, `link set lo up\nlink set eth0 up\naddress add ${this.address}/24 dev eth0\n`)
    this.listed = hasTwoNetworks ? `fd98::${podCount}` : this.address
    if (hasTwoNetworks) {
      ip(`link add private${podCount} master private up type veth peer name eth1 netns ${namespace}`)
      ip(`-n ${namespace} -batch -`, `link set eth1 up\naddress add ${this.listed}/64 dev eth1 nodad\n`)
    }
    const chain = (hook: string): string => `chain ${hook} { type filter hook ${hook} priority 0; ${rule}; }\n`
    if (rule !== undefined) this.#nft(`table ip fault {\n${chain('input')}${chain('output')}}\n`)
    if (!isListedLate) pods.add(this)
    publish()
    const env = {
      ...process.env,
      CLUSTER_SECRET: secret,
      CLUSTER_DNS: 'shop.test:4000',
      CLUSTER_ADDRESS: hasTwoNetworks ? 'auto' : this.address,
      SESSION_DIR: `${VOLUMES}/${podCount}`,
    }
    const command = ['netns', 'exec', namespace, process.execPath, PROGRAM, `shop-${podCount}`]
    this.#child = started(spawn('ip', command, { env, stdio: ['ignore', 'ignore', 'inherit'] }))
  }

  repair(): void {
    this.#nft('flush ruleset\n')
  }

  async untilReady(): Promise<void> {
    await until('ready', 90_000, async () => (await ask(`${this.url}ready`)).status === 200)
    pods.add(this)
    publish()
  }

  /** Throws if the pod becomes ready, because then an old one would be stopped. */
  async stalls({ reason, lastsMs }: Fault): Promise<void> {
    const hasReason = async (): Promise<boolean> => {
      const { status, text } = await ask(`${this.url}ready`)
      assert.notEqual(status, 200)
      return reason.test(text) && text.includes('remedy')
    }
    await until(`/ready says ${reason}`, 120_000, hasReason)
    for (const endMs = performance.now() + lastsMs; performance.now() < endMs; await delay(200)) await hasReason()
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.#child.kill(signal)
    await once(this.#child, 'exit')
    pods.delete(this)
    publish()
  }

  #nft(rules: string): void {
    ip(`netns exec ${this.#namespace} nft -f -`, rules)
  }
}

/** Replaces both pods. The two new ones start together, so they could make each other ready. */
async function rollOut(serving: Pod[], fault: Fault): Promise<void> {
  if (fault.stopsDns) nameServer.kill('SIGSTOP')
  let fresh = [new Pod(fault), new Pod(fault)]
  await Promise.all(fresh.map(pod => pod.stalls(fault)))
  nameServer.kill('SIGCONT')
  for (const pod of fresh) pod.repair()
  if (fault.secret !== undefined) {
    await Promise.all(fresh.map(pod => pod.stop('SIGINT')))
    fresh = [new Pod(), new Pod()]
  }
  await replaceWith(serving, fresh)
}

async function replaceWith(serving: Pod[], fresh: Pod[]): Promise<void> {
  const replace = async (pod: Pod): Promise<void> => {
    await pod.untilReady()
    serving.push(pod)
    await serving.shift()!.stop('SIGTERM')
  }
  await Promise.all(fresh.map(replace))
}

/** Starts two pods, and checks that their visitors notice none of the rollouts. */
async function check(options: PodOptions, rollouts: Record<string, (serving: Pod[]) => Promise<void>>): Promise<void> {
  const chosen = Object.entries(rollouts).filter(([name]) => name.includes(process.argv[2] ?? ''))
  if (chosen.length === 0) return
  const serving = [new Pod(options), new Pod(options)]
  await Promise.all(serving.map(pod => pod.untilReady()))
  let turn = 0
  const visitors = new Visitors(400, () => serving[turn++ % serving.length]!.url)
  await visitors.visitAll()
  for (const [name, run] of chosen) {
    const requests = await visitors.during(() => run(serving))
    await visitors.visitAll()
    assert.deepEqual(visitors.failures, [])
    console.log(`ok: ${name}: nobody logged out, and none of ${requests} requests failed`)
  }
  await Promise.all(serving.map(pod => pod.stop('SIGKILL')))
}

assert.deepEqual(Object.keys(networkInterfaces()), ['lo'], 'Run this in a network namespace of its own')
process.on('exit', () => {
  for (const cleanUp of cleanUps) cleanUp()
  rmSync(join(hostsFile, '..'), { recursive: true })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
ip('-batch -', `link add pods address 02:00:00:00:00:01 up type bridge\naddress add ${GATEWAY}/24 dev pods\n`)
ip('link add private up type bridge')
writeFileSync(hostsFile, '')
const flags = [
  '--no-daemon',
  '--conf-file=/dev/null',
  '--no-resolv',
  '--no-hosts',
  '--local=/#/',
  `--addn-hosts=${hostsFile}`,
]
const nameServer = started(spawn('dnsmasq', flags, { stdio: ['ignore', 'ignore', 'pipe'] }))
await once(nameServer.stderr!, 'data')

await check(
  {},
  Object.fromEntries(Object.entries(FAULTS).map(([name, fault]) => [name, serving => rollOut(serving, fault)])),
)
// The rule is for IPv4 only.
const twoNetworks = { hasTwoNetworks: true, rule: 'tcp dport 4000 drop' }
await check(twoNetworks, {
  'two networks': serving =>
    replaceWith(serving, [new Pod(twoNetworks), new Pod({ ...twoNetworks, isListedLate: true })]),
})
process.exit()
