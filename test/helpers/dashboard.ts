import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { type AdminPermission, adminHandler } from '../../lib/admin/index.js'
import type { Cluster } from '../../lib/index.js'
import { until } from './loopback-cluster.js'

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
export function inBrowser(title: string, run: (t: ExecutionContext, browser: Browser) => Promise<void>): void {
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
  readonly url: string
}

interface OpenOptions extends BrowserContextOptions {
  readonly drain?: () => Promise<unknown>
  readonly may?: AdminPermission[]
  /** Where the handler is mounted. */
  readonly mountPath?: string
}

/** Opens the dashboard of a member. */
export async function open(
  t: ExecutionContext,
  browser: Browser,
  cluster: Cluster,
  options: OpenOptions = {},
): Promise<Opened> {
  const { drain = async () => {}, may = ['read', 'attributes', 'act'], mountPath = '', ...context } = options
  const handler = adminHandler(cluster, { authorize: () => may, drain, path: mountPath })
  const server = createServer(handler).listen(0, '127.0.0.1')
  await new Promise(resolve => server.once('listening', resolve))
  t.teardown(() => server.closeAllConnections())
  t.teardown(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${mountPath}/`
  const opened = await openAt(t, browser, url, context)
  // Whether all is well depends on how busy this machine is.
  await opened.page.getByRole('row', { name: `${cluster.name} 127.0.0.1` }).waitFor()
  return opened
}

/** Opens a dashboard that is served elsewhere. */
export async function openAt(
  t: ExecutionContext,
  browser: Browser,
  url: string,
  context: BrowserContextOptions = {},
): Promise<Opened> {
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
  return { page, faults, url }
}

/** Waits until a view is shown. */
export async function shown(page: Page, view: string): Promise<void> {
  await page.getByRole('heading', { name: view, exact: true, level: 2 }).waitFor()
}

/** Follows the link to a view. */
export async function goTo(page: Page, view: string): Promise<void> {
  await page.getByRole('navigation').getByRole('link', { name: view }).click()
  await shown(page, view)
}

/** Searches for the sessions of a user. */
export async function findUser(page: Page, user: string): Promise<void> {
  await page.getByRole('textbox', { name: 'User' }).fill(user)
  await page.getByRole('button', { name: 'Find' }).click()
}

/** Clicks a button, and agrees to its question. */
export async function confirm(page: Page, button: string | RegExp, yes: string): Promise<void> {
  await page.getByRole('button', { name: button }).first().click()
  await page.getByRole('dialog').getByRole('button', { name: yes, exact: true }).click()
}

/** On the dashboard of `a`, ends one of two sessions that `b` has made, and then drains `b`. */
export async function endsAndDrains(t: ExecutionContext, browser: Browser, a: Cluster, b: Cluster): Promise<void> {
  await until(() => a.members.length === 1 && b.members.length === 1)
  const sessions = [b.sessions.create(), b.sessions.create()]
  for (const session of sessions) await b.users.login(session, 'ann')
  const ids = sessions.map(({ id }) => id)
  const servedBy = async ({ sessions: store }: Cluster): Promise<string[]> => {
    for (const id of ids) await store.load?.(id)
    return ids.filter(id => store.find(id) !== undefined)
  }
  const { page, faults } = await open(t, browser, a)
  await goTo(page, 'Sessions')
  await findUser(page, 'ann')
  await page.getByText('2 sessions', { exact: true }).waitFor()
  await confirm(page, `End session ${ids[0]!.slice(0, 8)}`, 'End session')
  await page.getByText('One session', { exact: true }).waitFor()
  for (const member of [a, b]) t.deepEqual(await servedBy(member), [ids[1]])
  await goTo(page, 'Overview')
  const row = page.getByRole('row', { name: 'b 127.0.0.1' })
  await row.getByRole('button', { name: 'Drain' }).click()
  await page.getByRole('button', { name: 'Drain b' }).click()
  await row.waitFor({ state: 'detached' })
  await until(() => b.state === 'left')
  t.deepEqual(await servedBy(a), [ids[1]])
  t.deepEqual(faults, [])
}
