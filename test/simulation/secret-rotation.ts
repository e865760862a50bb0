import type { SecurityOptions } from '../../lib/channel/security/security-options.js'
import { type Channel, createChannel } from '../../lib/index.js'
import type { Launch, SimCluster } from '../../lib/testing/sim-cluster.js'
import type { SimRandom } from '../../lib/testing/sim-random.js'
import { createSimRuntime } from '../../lib/testing/sim-runtime.js'

const [ONE, TWO] = ['the first of two secrets', 'the second of two secrets'] as const

/** From clear text to one secret, and on to the next. Members whose steps are at most one apart understand each other. */
const STEPS: readonly SecurityOptions[] = [
  {},
  { secret: ONE, plain: 'accept' },
  { secret: ONE },
  { secret: [ONE, TWO] },
  { secret: [TWO, ONE] },
  { secret: TWO },
]

/** Gives each restarted member the options of a rolling change of secrets. */
export class SecretRotation {
  readonly #random: SimRandom
  readonly #first: number
  readonly #members = new Map<string, { readonly launch: Launch; readonly step: number }>()

  constructor(random: SimRandom) {
    this.#random = random
    this.#first = random.between(0, STEPS.length - 1)
  }

  /** The options of a member that starts now: those of the others, or one step further if no other one is behind. */
  next(launch: Launch): SecurityOptions {
    const others = [...this.#members].filter(
      ([
        name,
        {
          launch: { runtime },
        },
      ]) => {
        return name !== launch.name && runtime.process.state !== 'dead'
      },
    )
    const slowest = Math.min(...others.map(([, { step }]) => step))
    const from = Number.isFinite(slowest) ? slowest : (this.#members.get(launch.name)?.step ?? this.#first)
    const isFirstLife = launch.life === 1
    const step = Math.min(from + (isFirstLife ? 0 : this.#random.between(0, 1)), STEPS.length - 1)
    this.#members.set(launch.name, { launch, step })
    return STEPS[step] as SecurityOptions
  }
}

/** A process of the same group that has neither of the secrets. It must stay alone. */
export async function startStranger({ sim, network }: SimCluster<unknown>): Promise<Channel> {
  const runtime = createSimRuntime(sim, network, network.addHost('stranger'))
  const channel = createChannel({
    name: 'stranger',
    group: 'sim',
    secret: 'neither of the two secrets',
    membership: { members: ['10.0.0.1:4000', '10.0.0.2:4000'] },
    runtime,
  })
  await channel.start()
  return channel
}
