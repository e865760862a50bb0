/**
 * Takes the README's screenshot: the dashboard of the demo, after one of its three servers was killed and has started again.
 * Run `npm run screenshot` after a change to the dashboard, look at the picture, and commit it.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { Fleet } from '../../examples/demo/fleet.js'
import { Load } from '../../examples/demo/load.js'
import { launchChromium } from './chromium.js'

const [file = 'lib/docs/dashboard.png'] = process.argv.slice(2)
const VISITORS = 500
/** In a narrower window, the dashboard shows the members as cards, which take more room than the table. */
const WIDTH = 1_280
/** The charts need some history before the kill, and a few points after it. */
const [BEFORE_KILL_MS, AFTER_KILL_MS] = [30_000, 12_000]

const fleet = new Fleet(['node1', 'node2', 'node3'], 'applied', { sessionServers: [] })
const browser = await launchChromium()
let load: Load | undefined
try {
  await fleet.startBalancer()
  await fleet.startAll()
  load = new Load(fleet.balancerPort, VISITORS)
  load.start()
  await load.allStarted()
  const page = await browser.newPage({
    viewport: { width: WIDTH, height: 800 },
    deviceScaleFactor: 1.25,
    locale: 'en-GB',
  })
  await page.goto(`http://127.0.0.1:${fleet.balancerPort}/`)
  await delay(BEFORE_KILL_MS)
  fleet.kill('node1')
  await page.getByText('node1 is missing').waitFor()
  await fleet.start('node1')
  await page.getByText('node1 is missing').waitFor({ state: 'detached' })
  await delay(AFTER_KILL_MS)
  // The picture ends below the table of the members.
  const members = await page.getByRole('region', { name: 'Members', exact: true }).boundingBox()
  const height = (members?.y ?? 0) + (members?.height ?? 0) + 12
  await page.screenshot({ path: file, fullPage: true, clip: { x: 0, y: 0, width: WIDTH, height } })
  const { requests, lostSessions, lostWrites } = load.figures
  console.log(`${file}: ${requests} requests, ${lostSessions} lost sessions, ${lostWrites} lost writes`)
} finally {
  await browser.close()
  await load?.stop()
  await fleet.stop()
}
