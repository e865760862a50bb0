import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { blocksOf } from '../examples/manual-blocks.js'
import { type ControlPlane, DEFAULT } from './control-plane.js'
import type { Nodes } from './nodes.js'
import { GATEWAY } from './pod-network.js'
import { until } from './shell.js'
import type { Shoppers } from './shoppers.js'

const MANUAL = fileURLToPath(new URL('../../../lib/docs/operations', import.meta.url))
/** How long visitors use a state that a scenario has reached. */
const USE_MS = 3_000
const ANSWER_TTL_MS = 30_000

/** One event in the life of the example. It ends with all replicas ready. */
interface Scenario {
  readonly title: string
  /** Whether all pods end together, so that only volume claims keep the sessions. */
  readonly needsClaims?: boolean
  readonly onlyFor?: 'statefulset'
  run(shop: Shop): Promise<unknown>
}

/** The example in one cluster, and what an operator does with it. */
export class Shop {
  replicas = 3
  readonly kind: string
  readonly plane: ControlPlane
  readonly nodes: Nodes
  readonly shoppers: Shoppers
  readonly #manifests: string

  constructor(kind: string, manifests: string, plane: ControlPlane, nodes: Nodes, shoppers: Shoppers) {
    this.kind = kind
    this.#manifests = manifests
    this.plane = plane
    this.nodes = nodes
    this.shoppers = shoppers
  }

  /** `APP` stands for the StatefulSet or the Deployment. */
  kubectl(command: string): Promise<string> {
    return this.plane.kubectl(command.replaceAll('APP', `${this.kind}/shop`), this.#manifests)
  }

  /** Resolves when just the wanted pods run, and the Service has them. */
  settled(): Promise<void> {
    return until(`${this.replicas} ready pods`, () => {
      const { pods, endpoints } = this.nodes
      const serving = pods.filter(pod => pod.isReady && !pod.isStopping && endpoints.includes(pod.link!.address))
      return [pods, serving, endpoints].every(({ length }) => length === this.replicas)
    })
  }

  async use(): Promise<void> {
    await this.settled()
    await delay(USE_MS)
  }

  async rollOut(command: string): Promise<void> {
    await this.kubectl(command)
    await this.kubectl('rollout status APP --timeout 150s')
    await this.settled()
  }

  async scale(replicas: number): Promise<void> {
    this.replicas = replicas
    await this.kubectl(`scale APP --replicas ${replicas}`)
    await this.use()
  }

  async drain(node: string): Promise<void> {
    await this.kubectl(`drain ${node} --delete-emptydir-data --timeout 100s`)
    await this.kubectl(`uncordon ${node}`)
    await this.settled()
  }

  /** A cloud replaces a node that has lost power. */
  async loseNode(): Promise<void> {
    const node = this.nodes.pods[0]!.object.spec.nodeName!
    await this.nodes.vanish(node)
    await this.kubectl(`delete node ${node}`)
    await this.kubectl(`delete pods --field-selector spec.nodeName=${node} --force`)
    await this.nodes.add(`${node}-new`)
  }

  /** Asks as a pod does, so that CoreDNS caches the answer. Resolves with the seconds for which it has still to keep it. */
  async lookUp(): Promise<number> {
    const resolver = new Resolver()
    resolver.setServers([GATEWAY])
    const [first] = await resolver.resolve4('shop-members.default.svc.cluster.local', { ttl: true }).catch(() => [])
    return first?.ttl ?? 0
  }

  /** Runs `tribeline status` in a pod of its own, and returns its exit code and output. */
  async status(app: string): Promise<string> {
    const { spec } = this.nodes.pods[0]!.object
    const { name, image, env, securityContext } = spec.containers[0]
    const command = ['node', 'node_modules/.bin/tribeline', 'status', '--dns', 'shop-members:4000']
    await this.plane.call('POST', `${DEFAULT}/pods`, {
      metadata: { name: app, labels: { app } },
      spec: {
        restartPolicy: 'Never',
        securityContext: spec.securityContext,
        containers: [{ name, image, env, securityContext, command }],
      },
    })
    const { exitCode, logFile } = await this.nodes.ended(app)
    return `${exitCode} ${readFileSync(logFile, 'utf8')}`
  }
}

/** They run in this order, on one cluster. */
export const SCENARIOS: readonly Scenario[] = [
  {
    title: 'strict validation and the first start',
    async run(shop) {
      const level = 'pod-security.kubernetes.io'
      await shop.kubectl(`label namespace default ${level}/enforce=restricted ${level}/warn=restricted`)
      await shop.kubectl('apply --dry-run=server --validate=strict --warnings-as-errors -f .')
      await shop.kubectl('create secret generic shop-cluster --from-literal=secret="$(openssl rand -base64 32)"')
      // A pod causes this itself if it asks before its address is published. Here it must not depend on that race.
      await shop.lookUp()
      const expired = delay(ANSWER_TTL_MS)
      await shop.kubectl(`apply -f services.yaml -f network-policy.yaml -f ${shop.kind}.yaml`)
      await Promise.all([shop.settled(), expired])
      assert.equal(new Set(shop.nodes.pods.map(({ object }) => object.spec.nodeName)).size, 3)
    },
  },
  {
    title: 'the NetworkPolicy admits the CLI, and no other pod',
    async run(shop) {
      const [own, other] = await Promise.all([shop.status('shop-cli'), shop.status('blog')])
      assert.match(own, /^0 .*All is well: 3 members/s)
      assert.match(other, /^3 /)
    },
  },
  { title: 'a restart', run: shop => shop.rollOut('rollout restart APP') },
  {
    title: 'two rollouts in a row with two replicas',
    async run(shop) {
      await shop.scale(2)
      // The cached answer then outlasts the pods that it lists.
      await until('a new DNS answer', async () => (await shop.lookUp()) >= ANSWER_TTL_MS / 1_000 - 2)
      await shop.rollOut('rollout restart APP')
      await shop.rollOut('set env APP RELEASE=2')
    },
  },
  {
    title: 'scaling down and up, with logouts in between',
    async run(shop) {
      await shop.scale(4)
      await shop.scale(1)
      await shop.shoppers.logOutIdle()
      await shop.scale(3)
    },
  },
  {
    title: 'a drain of each node',
    async run(shop) {
      for (const node of shop.nodes.names) await shop.drain(node)
    },
  },
  {
    title: 'a drain of a pod whose volume cannot leave its zone',
    onlyFor: 'statefulset',
    async run(shop) {
      await shop.scale(2)
      // The earlier drains may have left both pods on one node.
      await shop.kubectl('delete pod shop-1')
      await shop.settled()
      // The only other node of the zone has a pod already, and the node outside of it has none.
      const [drained, other] = shop.nodes.pods.map(({ object }) => object.spec.nodeName)
      assert.notEqual(drained, other)
      const zone = 'topology.kubernetes.io/zone'
      await shop.kubectl(`label nodes --all ${zone}=far`)
      await shop.kubectl(`label nodes ${drained} ${other} --overwrite ${zone}=near`)
      await shop.kubectl(`label persistentvolumes --all ${zone}=near`)
      await shop.kubectl(`drain ${drained} --timeout 100s`)
      await shop.settled()
      await shop.kubectl(`label nodes,persistentvolumes --all ${zone}-`)
      await shop.kubectl(`uncordon ${drained}`)
      await shop.scale(3)
    },
  },
  { title: 'a vanished node', run: shop => shop.loseNode() },
  {
    title: 'a rollout that is stuck on a pod that never becomes ready',
    async run(shop) {
      await shop.kubectl('set image APP shop=shop:broken')
      await until('a pod that fails', () => shop.nodes.pods.some(({ exitCode }) => exitCode === 1))
      await shop.shoppers.logOutIdle()
      await shop.rollOut('rollout undo APP')
    },
  },
  {
    title: 'the rollback of a release that crashes all containers',
    needsClaims: true,
    async run(shop) {
      await shop.rollOut('set image APP shop=shop:2')
      // After the fourth crash, the containers wait for 40 s. So the rollback replaces pods that nobody can copy from.
      for (let crashes = 0; crashes < 4; crashes++) {
        await shop.use()
        for (const pod of shop.nodes.pods) pod.crash()
        await until('the crash', () => shop.nodes.pods.every(({ isReady }) => !isReady))
      }
      await shop.rollOut('rollout undo APP')
    },
  },
  {
    title: 'a drain of a single replica, and the loss of its node',
    needsClaims: true,
    async run(shop) {
      await shop.scale(1)
      await shop.drain(shop.nodes.pods[0]!.object.spec.nodeName!)
      await shop.use()
      await shop.loseNode()
    },
  },
  {
    title: 'scaling to zero and back, with old folders that miss logouts',
    needsClaims: true,
    async run(shop) {
      await shop.shoppers.logOutIdle()
      await shop.scale(0)
      await shop.scale(4)
      await shop.scale(3)
    },
  },
  {
    title: 'the move from a StatefulSet without claims',
    onlyFor: 'statefulset',
    async run(shop) {
      const withoutClaims = [
        { op: 'remove', path: '/spec/volumeClaimTemplates' },
        { op: 'add', path: '/spec/template/spec/volumes', value: [{ name: 'sessions', emptyDir: {} }] },
      ]
      await shop.kubectl('delete statefulset shop --cascade=orphan')
      await shop.rollOut(
        `patch --local -f statefulset.yaml --type json -p '${JSON.stringify(withoutClaims)}' -o yaml | kubectl apply -f -`,
      )
      await shop.kubectl('delete persistentvolumeclaims --all')
      const { code } = blocksOf(MANUAL, 'deployment.md').find(block => block.code.includes('--cascade=orphan'))!
      await shop.kubectl(code.replace('kubectl ', ''))
      await shop.settled()
      for (const { object } of shop.nodes.pods) assert(object.spec.volumes[0]?.persistentVolumeClaim)
    },
  },
]
