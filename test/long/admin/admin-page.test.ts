import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { type AdminPermission, AdminService, adminHandler } from '../../../lib/admin/index.js'
import { tomcatHome } from '../../../lib/backends/tomcat/index.js'
import type { Cluster } from '../../../lib/index.js'
import { loopbackGroup, multicastPort, until } from '../../helpers/loopback-cluster.js'

/** The script of axe-core, which checks accessibility, including contrast. */
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
/** These flags keep Chromium from making requests of its own, such as for updates. */
const ARGS = ['--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update']
const folders = (process.env['PATH'] ?? '').split(path.delimiter)
const program = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome']
  .flatMap(name => folders.map(folder => path.join(folder, name)))
  .find(file => existsSync(file))

/** The timeout for each step in the browser. It is far more than a busy machine needs. */
const PATIENCE_MS = 90_000

let browser: Browser | undefined
test.before(async () => {
  if (program !== undefined) browser = await chromium.launch({ executablePath: program, args: ARGS })
})
test.after.always(() => browser?.close())

/** Declares a test that needs Chromium. Without Chromium, it fails in CI and passes elsewhere. */
function inBrowser(title: string, run: (t: ExecutionContext, browser: Browser) => Promise<void>): void {
  test.serial(title, async t => {
    if (browser !== undefined) return await run(t, browser)
    t.log('There is no Chromium here')
    t.is(process.env['CI'], undefined, 'Install Chromium, such as by apt-get install chromium')
  })
}

interface Opened {
  readonly page: Page
  /** Errors of the page, and requests to other hosts. */
  readonly faults: string[]
}

/** Opens the dashboard of a member. */
async function open(
  t: ExecutionContext,
  browser: Browser,
  cluster: Cluster,
  options: BrowserContextOptions & { readonly drain?: () => Promise<unknown>; readonly may?: AdminPermission[] } = {},
): Promise<Opened> {
  const { drain = async () => {}, may = ['read', 'attributes', 'act'], ...context } = options
  const handler = adminHandler(cluster, { authorize: () => may, drain })
  const server = createServer(handler).listen(0, '127.0.0.1')
  await new Promise(resolve => server.once('listening', resolve))
  t.teardown(() => server.closeAllConnections())
  t.teardown(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const page = await (await browser.newContext(context)).newPage()
  t.teardown(() => page.context().close())
  page.setDefaultTimeout(PATIENCE_MS)
  const faults: string[] = []
  page.on('pageerror', error => faults.push(error.message))
  page.on('console', message => {
    if (message.type() === 'error') faults.push(message.text())
  })
  page.on('request', request => {
    if (!/^(data:|blob:)/.test(request.url()) && !request.url().startsWith(url)) faults.push(request.url())
  })
  await page.goto(url)
  // Whether all is well depends on how busy this machine is.
  await page.getByRole('row', { name: `${cluster.name} 127.0.0.1` }).waitFor()
  return { page, faults }
}

inBrowser(
  'the dashboard shows the members and their shared state, and reports a member that has died',
  async (t, browser) => {
    const join = loopbackGroup(t)
    const [a, b] = await Promise.all([join('a'), join('b')])
    AdminService.of(b)
    for (let n = 0; n < 3; n++) a.sessions.create()
    for (const member of [a, b]) member.map('prices').set('tea', 1)
    a.leader('jobs')
    const { page, faults } = await open(t, browser, a)
    await page.getByRole('row', { name: /^prices map 1 key, .* all members/ }).waitFor()
    await page.getByRole('row', { name: 'jobs leader a leads' }).waitFor()
    await page.getByRole('row', { name: 'b 127.0.0.1' }).waitFor()
    t.is(await page.locator('#sessions').textContent(), '3')
    t.is(await page.locator('canvas').count(), 2)
    b.channel.destroy()
    await page.getByText('b is missing').waitFor()
    await page.getByText('b stopped responding').waitFor()
    await page.getByRole('button', { name: 'Find' }).click()
    await page.getByText('The list may be incomplete: b is missing').waitFor()
    t.deepEqual(faults, [])
  },
)

inBrowser(
  'the heading and the title of the dashboard show the name of the group as text, not as HTML',
  async (t, browser) => {
    const { page } = await open(t, browser, await loopbackGroup(t)('a'))
    t.regex((await page.locator('h1').textContent()) ?? '', /^Cluster test-\w+$/)
    t.regex(await page.title(), /^(\(\d+\) )?Cluster test-\w+$/)
    // The option allows no markup, but the page must not rely on that.
    const report = await (await fetch(`${page.url()}api/report`)).text()
    const body = report.replace(/test-\w+/, '<b>shop</b>')
    await page.route('**/api/report', route => route.fulfill({ contentType: 'application/json', body }))
    await page.getByRole('heading', { name: 'Cluster <b>shop</b>' }).waitFor()
  },
)

inBrowser('the dashboard reports that no Tomcat is found', async (t, browser) => {
  const home = tomcatHome({ context: '', membership: { port: multicastPort() }, receiver: { port: 0 } })
  const a = await loopbackGroup(t)('a', { sessions: { home } })
  a.sessions.create()
  const { page, faults } = await open(t, browser, a)
  t.regex(String(await page.getByRole('region', { name: 'Tomcat servers' }).textContent()), /None\s+Shared sessions: 1/)
  t.regex(String(await page.locator('#problems').textContent()), /No Tomcat is found/)
  t.deepEqual(faults, [])
})

inBrowser('a drain, a session search and a logout work by keyboard alone', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const sessions = ['ada', 'ada', 'ada'].map(user => {
    const session = a.sessions.create({ attributes: [['cart', ['<b>tea</b>']]] })
    void a.users.login(session, user)
    return session
  })
  let drained = 0
  const { page, faults } = await open(t, browser, a, { drain: async () => drained++ })
  const { keyboard } = page
  const press = async (name: string | RegExp): Promise<void> => {
    const button = page.getByRole('button', { name }).first()
    await button.focus()
    await keyboard.press('Enter')
  }
  await press('Drain')
  await page.getByRole('dialog').waitFor()
  await keyboard.press('Escape')
  await page.getByRole('dialog').waitFor({ state: 'hidden' })
  t.is(drained, 0)
  await press('Drain')
  await press('Drain a')
  await page.getByText('a would lose 3 sessions').waitFor()
  t.is(drained, 0)
  await press('Drain anyway')
  await until(() => drained === 1)

  await page.getByLabel('User').focus()
  await keyboard.type('ada')
  await page.getByLabel('Show attribute values').focus()
  await keyboard.press('Space')
  await press('Find')
  await page.getByText('3 sessions', { exact: true }).waitFor()
  // What visitors stored is text, also if it looks like HTML.
  await page.getByText("[ '<b>tea</b>' ]").first().waitFor()
  t.false((await page.content()).includes(sessions[0]!.id))
  await press(/^End session/)
  await press(/^End session$/)
  await until(() => a.sessions.size === 2)
  await press('Log out ada everywhere')
  await press(/^Log out$/)
  await until(() => a.sessions.size === 0)
  await page.getByText('No sessions').waitFor()
  t.regex(faults.join('\n'), /^.* 409 .*$/, 'the browser logs the refused drain, and nothing else')
})

inBrowser('the dashboard disables and enables rebalancing, and sets the weight of a member', async (t, browser) => {
  // The weight must not fall because this machine is busy.
  const a = await loopbackGroup(t)('a', { rebalance: { waitMs: 0 } })
  const { page, faults } = await open(t, browser, a)
  const section = page.getByRole('region', { name: 'Rebalancing' })
  for (const [name, yes, isOn] of [
    ['Disable', 'Disable rebalancing', false],
    ['Enable', 'Enable rebalancing', true],
  ] as const) {
    await section.getByRole('button', { name }).click()
    await page.getByRole('button', { name: yes }).click()
    await until(() => a.rebalancer?.isOn === isOn)
  }
  await section.getByRole('button', { name: 'Disable' }).waitFor()
  await page.getByRole('button', { name: 'Weight' }).click()
  await page.getByRole('spinbutton', { name: 'Weight' }).fill('3')
  await page.keyboard.press('Enter')
  await until(() => a.rebalancer?.stats().weight === 300)
  t.deepEqual(faults, [])
})

for (const colorScheme of ['light', 'dark'] as const) {
  inBrowser(
    `the dashboard is readable in ${colorScheme} colours, on a screen and on a phone, with long names`,
    async (t, browser) => {
      const a = await loopbackGroup(t)('W'.repeat(64), { rebalance: {} })
      const user = 'W'.repeat(256)
      await AdminService.of(a).endUser('M'.repeat(256))
      void a.users.login(a.sessions.create({ attributes: [['c'.repeat(200), 'x'.repeat(300)]] }), user)
      const { page } = await open(t, browser, a, { colorScheme })
      await page.getByLabel('User').fill(user)
      await page.getByLabel('Show attribute values').check()
      await page.getByRole('button', { name: 'Find' }).click()
      await page.getByText('One session').waitFor()
      await page.evaluate(AXE)
      for (const width of [1_280, 320]) {
        await page.setViewportSize({ width, height: 800 })
        // The charts follow the new width a moment later. If the page still scrolls sideways then, this fails.
        await until(() => page.evaluate<boolean>('document.documentElement.scrollWidth <= innerWidth'))
        const violations = await page.evaluate(
          'axe.run().then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes[0].html]))',
        )
        t.deepEqual(violations, [], String(width))
      }
    },
  )
}

inBrowser('with the permission, keys can be searched, read and deleted, and they stay text', async (t, browser) => {
  const join = loopbackGroup(t)
  const [a, b] = await Promise.all([join('a'), join('b')])
  const markup = '<img src=x onerror=alert(1)>'
  const [pages, copy, hits] = [a.map('pages'), b.map('pages'), b.counters('login')]
  await Promise.all([pages.ready, copy.ready, hits.ready])
  await Promise.all([pages.setAcked(markup, `${markup}!`), pages.setAcked('x'.repeat(300), { long: 'y'.repeat(300) })])
  hits.add('ann', 6, { windowMs: 86_400_000, window: 'first-hit' })
  const before = await open(t, browser, a)
  await before.page
    .getByRole('row', { name: /^sessions .* of .* \d+ %/ })
    .first()
    .waitFor()
  t.false(await before.page.getByRole('heading', { name: 'Find keys' }).isVisible())
  const reader = await open(t, browser, a, { may: ['read', 'keys'] })
  await reader.page.getByLabel('Name').selectOption('login (counters)')
  await reader.page.getByRole('button', { name: 'Search' }).click()
  await reader.page.getByRole('row', { name: 'ann 6 23 h' }).waitFor()
  t.is(await reader.page.getByRole('button', { name: /^Delete/ }).count(), 0)
  const { page, faults } = await open(t, browser, a, { may: ['read', 'keys', 'act'], bypassCSP: true })
  await page.getByRole('button', { name: 'Search' }).click()
  await page.getByRole('button', { name: `Show the value of ${markup}` }).click()
  await page.getByRole('button', { name: 'Show the value of xxx' }).click()
  await page.getByText(`${markup}!`).waitFor()
  await page.getByText('"long"').waitFor()
  t.is(await page.locator('img').count(), 0)
  await page.evaluate(AXE)
  for (const width of [360, 1_280]) {
    await page.setViewportSize({ width, height: 900 })
    t.true(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), `${width}`)
    t.deepEqual(await page.evaluate('axe.run().then(({ violations }) => violations.map(({ id }) => id))'), [])
  }
  await page.getByRole('button', { name: `Delete ${markup}` }).click()
  await page.getByRole('button', { name: 'Delete key' }).click()
  await page.getByText('The key is deleted on all members').waitFor()
  t.deepEqual([copy.has(markup), copy.size], [false, 1])
  t.deepEqual([...faults, ...reader.faults], [])
})
