import type { Browsers } from './browsers.js'
import type { Ledger } from './ledger.js'
import type { Site } from './site.js'

/** What an episode acts on. */
export interface Stage {
  readonly site: Site
  readonly ledger: Ledger
  readonly browsers: Browsers
}

/** By then the others have noticed that a member does not respond. */
const NOTICED_MS = 3_000
/** Time for members that see each other to compare their copies. */
const REPAIR_MS = 4_000
const RECOVERY_MS = 90_000
/** A server is awaited for a minute after it was declared dead. */
const GIVEN_UP_MS = 70_000

/** Kinds of trouble. Browsers go on meanwhile. Each kind leaves a copy of every session, or tells the ledger otherwise. */
export const EPISODES: Readonly<Record<string, (stage: Stage) => Promise<void>>> = {
  async kill({ site }) {
    crash(site, [site.random.pick(site.names)], site.random.chance(0.3))
    await site.sleep(100, 8_000)
  },

  async 'power loss for good'({ site, ledger, browsers }) {
    crash(site, [site.random.pick(site.owners)], true)
    await site.sleep(5_000)
    await browsers.stop()
    await site.sleep(GIVEN_UP_MS - 5_000)
    await browsers.audit(ledger.visits)
    browsers.start()
  },

  async pause({ site, ledger }) {
    const name = site.random.pick(site.names)
    ledger.onlyTrouble = { name, sinceMs: site.now + NOTICED_MS }
    await pause(site, [name])
    ledger.onlyTrouble = undefined
  },

  async 'pause of two'({ site }) {
    await pause(site, site.random.shuffle(site.owners).slice(0, 2))
  },

  async 'restart beside a hung owner'({ site }) {
    const [killed = '', hung = ''] = site.random.shuffle(site.owners)
    crash(site, [killed])
    await site.sleep(100, 6_000)
    await Promise.all([pause(site, [hung]), startAll(site, 0)])
  },

  async cut({ site, ledger }) {
    const [name = '', ...others] = site.random.shuffle(site.names)
    site.log(`${name} is cut off`)
    site.group.partition([name], others)
    ledger.disconnected(name)
    ledger.onlyTrouble = { name, sinceMs: site.now + NOTICED_MS }
    await site.sleep(500, 15_000)
    ledger.onlyTrouble = undefined
    site.log('the cut heals')
    site.group.heal()
    await recover(site)
    ledger.reconnected(name)
  },

  async drain(stage) {
    const { random, names, owners } = stage.site
    const stays = random.pick(owners)
    await drain(stage, random.shuffle(names.filter(name => name !== stays)).slice(0, random.between(1, 3)))
  },

  async 'drain beside a hung owner'(stage) {
    const { site } = stage
    const [leaving = '', hung = ''] = site.random.shuffle(site.owners)
    await Promise.all([pause(site, [hung]), drain(stage, [leaving])])
  },

  async 'join beside a busy peer'(stage) {
    const { site, ledger } = stage
    const busy = site.random.pick(site.owners)
    await drain(
      stage,
      site.names.filter(name => name !== busy),
    )
    ledger.atStake = 'ready means complete'
    // Old disks would show sessions that ended meanwhile, which is a documented exception. So the peer is back in time.
    await Promise.all([pause(site, [busy], site.hasDisks ? 8_000 : 18_000), startAll(site, 300)])
  },

  async 'restart of all'({ site, ledger, browsers }) {
    await browsers.stop()
    // The last changes reach the disks. Journals have them already.
    if (site.folders === undefined) await site.sleep(1_000)
    crash(site, site.names)
    if (!site.hasDisks) for (const visit of ledger.visits) visit.mustExist = false
    browsers.start()
    await startAll(site, site.random.pick([0, 2_000, 12_000]))
  },
}

/** Starts the members that do not run, and waits until the group is whole. */
export async function recover(site: Site): Promise<void> {
  await startAll(site, 0)
  const isWhole = (): boolean =>
    site.group.members.every(
      ({ node }) =>
        node?.cluster.members.length === site.names.length - 1 && !node.cluster.stats().placement?.incomplete,
    )
  for (const untilMs = site.now + RECOVERY_MS; !isWhole(); await site.sleep(500)) {
    if (site.now > untilMs) throw new Error('The group does not recover')
  }
  await site.sleep(REPAIR_MS)
}

async function startAll(site: Site, gapMaxMs: number): Promise<void> {
  for (const name of site.random.shuffle(site.names)) {
    if (site.group.members.some(member => member.name === name)) continue
    site.log(`${name} starts`)
    site.group.start(name)
    await site.sleep(0, gapMaxMs)
  }
}

function crash(site: Site, names: readonly string[], powerLoss = false): void {
  site.log(`${powerLoss ? 'power loss' : 'kill'}: ${names}`)
  for (const name of names) site.group.crash(name, { powerLoss })
}

async function pause(site: Site, names: readonly string[], mostMs = 18_000): Promise<void> {
  site.log(`pause: ${names}`)
  for (const name of names) site.group.pause(name)
  await site.sleep(500, mostMs)
  site.log(`resume: ${names}`)
  for (const name of names) site.group.resume(name)
}

/** A healthy owner stays, so nothing confirmed may be lost. The processes still get requests after they have left. */
async function drain({ site, ledger }: Stage, names: readonly string[]): Promise<void> {
  ledger.atStake = 'leaving'
  const graceMs = site.random.pick([0, 1_000])
  site.log(`drain: ${names}`)
  const reports = await Promise.all(names.map(name => site.group.node(name).cluster.drain({ graceMs })))
  site.log(`drained: ${JSON.stringify(reports)}`)
  await site.sleep(2_000)
  crash(site, names)
}
