/**
 * Uses `examples/account` in a browser, on two members.
 *
 *   node dist/test/examples/account.js FOLDER [SCREENSHOTS]
 *
 * FOLDER is a copy of the example, in which the packed package is installed. SCREENSHOTS is a folder for pictures of the pages.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { pathToFileURL } from 'node:url'
import type { Page } from 'playwright-core'
import { launchChromium } from './chromium.js'

const PATIENCE_MS = 60_000
const [folder = '', screenshots] = process.argv.slice(2)
const [FIRST, SECOND] = [randomUUID(), randomUUID()]
const env = { ...process.env, CLUSTER_SECRET: randomUUID(), FIRST_PASSWORD: FIRST, PORT: '0' }

const children: ChildProcess[] = []

async function start(): Promise<string> {
  const child = spawn(process.execPath, [`${folder}/server.mjs`], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  children.push(child)
  process.on('exit', () => child.kill('SIGKILL'))
  const [line] = await once(child.stdout, 'data', { signal: AbortSignal.timeout(PATIENCE_MS) })
  return `http://127.0.0.1:${/localhost:(\d+)/.exec(line)?.[1]}`
}

async function fill(page: Page, fields: Record<string, string>): Promise<void> {
  for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text)
}

async function shoot(page: Page, name: string): Promise<void> {
  if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/${name}.png` })
}

/** The errors and confirmations within the page's forms. */
const messagesOf = (page: Page) => page.locator('form').locator('[role="alert"], [role="status"]').allTextContents()

/** Clicks twice while the server `a` stalls, so that the first response is slow. Resolves with the number of submissions. */
async function doubleClick(page: Page, button: string, fields: Record<string, string>): Promise<number> {
  await fill(page, fields)
  const box = (await page.getByRole('button', { name: button }).boundingBox())!
  let posts = 0
  page.on('request', request => (posts += Number(request.method() === 'POST')))
  const [sent, loaded] = [page.waitForEvent('request'), page.waitForEvent('load')]
  children[0]!.kill('SIGSTOP')
  await page.mouse.click(box.x + 5, box.y + 5)
  await sent
  await page.mouse.click(box.x + 5, box.y + 5)
  children[0]!.kill('SIGCONT')
  await loaded
  return posts
}

async function submit(page: Page, button: string, fields: Record<string, string> = {}): Promise<string | null> {
  await fill(page, fields)
  await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name: button }).first().click()])
  return await page.locator('h1').textContent()
}

async function logIn(url: string, userAgent: string, Name: string, remembers = false): Promise<Page> {
  const page = await browser.newPage({ userAgent, viewport: { width: 400, height: 700 } })
  page.setDefaultTimeout(PATIENCE_MS)
  page.on('pageerror', assert.ifError)
  await page.goto(url)
  await page.getByLabel('Remember me').setChecked(remembers)
  assert.equal(await submit(page, 'Log in', { Name, Password: FIRST }), `Account of ${Name}`)
  await page.getByText('Online').waitFor()
  return page
}

const cookieOf = async (page: Page, name = 'connect.sid') =>
  (await page.context().cookies()).find(one => one.name === name)!

/** Copies the two cookies that log a user in. The result tries each of them alone, on both members. */
async function steal(page: Page): Promise<() => Promise<number[]>> {
  const cookies = [await cookieOf(page), await cookieOf(page, 'tribeline.sso')].map(one => `${one.name}=${one.value}`)
  return async () => {
    const responses = await Promise.all(
      [a, b].flatMap(url => cookies.map(cookie => fetch(url, { headers: { cookie } }))),
    )
    return [...new Set(responses.map(({ status }) => status))]
  }
}

const [a, b] = [await start(), await start()]
const browser = await launchChromium()

// The example has only fixed names for users and devices, so the template gets the markup directly.
const { accountPage } = await import(pathToFileURL(`${folder}/pages.mjs`).href)
const MARKUP = '"></title><b>&lt;</b>'
const preview = await browser.newPage()
await preview.setContent(accountPage(MARKUP, [{ name: MARKUP, idleMs: 0, isCurrent: true }], true))
assert.deepEqual(
  [await preview.title(), ...(await preview.locator('h1, li').allTextContents())],
  [`Account of ${MARKUP}`, `Account of ${MARKUP}`, `${MARKUP}This device`],
)
await preview.close()

const laptop = await logIn(a, 'Mozilla/5.0 (Windows NT 10.0; rv:140.0) Gecko/20100101 Firefox/140.0', 'ann', true)
const tablet = await logIn(b, 'Mozilla/5.0 (iPad; CPU OS 18_5 like Mac OS X) Version/18.5 Safari/604.1', 'ann')
const phone = await logIn(b, 'Phone', 'ann')
const ofBob = await logIn(b, 'Desktop', 'bob')
const isRemembered = async (page: Page) => (await cookieOf(page)).expires > Date.now() / 1_000 + 13 * 86_400
assert.deepEqual([await isRemembered(laptop), await isRemembered(phone)], [true, false])

await laptop.reload()
assert.match(
  (await laptop.locator('li').allTextContents()).join(),
  /^Unknown browserLast used .*,Safari on iPad.*,Firefox on WindowsThis device$/,
)
for (const page of [laptop, tablet, phone]) {
  const id = /^s%3A([\w-]+)/.exec((await cookieOf(page)).value)![1]!
  assert.ok(!(await laptop.content()).includes(id), 'the page has no session id')
}
await shoot(laptop, 'devices')

const ofPhone = await steal(phone)
assert.equal(await submit(laptop, 'End'), 'Confirm that it is you')
assert.equal(await submit(laptop, 'Confirm', { Password: 'wrong' }), 'Confirm that it is you')
assert.match((await messagesOf(laptop)).join(), /^The password is wrong/)
await shoot(laptop, 'confirm')
await submit(laptop, 'Confirm', { Password: FIRST })
await submit(laptop, 'End')
await phone.getByText('Disconnected').waitFor()
assert.deepEqual(await ofPhone(), [401])

const ofLaptop = await steal(laptop)
assert.deepEqual(await ofLaptop(), [200])
assert.equal(await doubleClick(laptop, 'Change', { 'Current password': FIRST, 'New password': SECOND }), 1)
assert.deepEqual(await messagesOf(laptop), ['Your password has changed, and your other devices are logged out.'])
await shoot(laptop, 'changed')
await laptop.reload()
assert.deepEqual(await messagesOf(laptop), [])
assert.deepEqual([await ofLaptop(), await isRemembered(laptop), await laptop.locator('li').count()], [[401], true, 1])
await tablet.getByText('Disconnected').waitFor()
await tablet.goto(b)
assert.equal(await submit(tablet, 'Log in', { Name: 'ann', Password: FIRST }), 'Log in')
assert.equal(await submit(tablet, 'Log in', { Name: 'ann', Password: SECOND }), 'Account of ann')

assert.equal(await submit(ofBob, 'Change', { 'Current password': 'wrong', 'New password': SECOND }), 'Account of bob')
assert.match((await messagesOf(ofBob)).join(), /^The current password is wrong/)
await shoot(ofBob, 'wrong-password')
await ofBob.getByLabel('New password').evaluate(input => input.removeAttribute('minlength'))
assert.equal(await submit(ofBob, 'Change', { 'Current password': FIRST, 'New password': 'short' }), 'Account of bob')
assert.deepEqual(await messagesOf(ofBob), ['The new password needs 8 or more characters.'])
await ofBob.getByText('Online').waitFor()

assert.equal((await ofBob.request.post(`${a}/logout`, { headers: { origin: 'http://other.test' } })).status(), 403)
assert.equal(await ofBob.getByRole('status').textContent(), 'Online')
await ofBob.request.post(`${a}/logout`, { headers: { origin: a } })
await ofBob.getByText('Disconnected').waitFor()

await ofBob.goto(a)
await ofBob.getByLabel('Remember me').check()
assert.equal(await submit(ofBob, 'Log in', { Name: MARKUP, Password: 'wrong' }), 'Log in')
assert.match((await messagesOf(ofBob)).join(), /^The name or password is wrong/)
assert.deepEqual(
  [await ofBob.getByLabel('Name').inputValue(), await ofBob.getByLabel('Remember me').isChecked()],
  [MARKUP, true],
)
await shoot(ofBob, 'login')

assert.equal(await doubleClick(ofBob, 'Log in', { Name: 'bob', Password: FIRST }), 1)
await ofBob.goto(b)
assert.deepEqual(await ofBob.locator('li').allTextContents(), ['Unknown browserThis device'])

// The buttons work again after the user has stopped a slow request.
await ofBob.route('**/logout', () => {})
const session = await ofBob.context().newCDPSession(ofBob)
await Promise.all([ofBob.waitForRequest('**/logout'), ofBob.getByText('Log out').click({ noWaitAfter: true })])
await session.send('Page.stopLoading')
await ofBob.getByRole('button', { name: 'Log out', disabled: false }).waitFor()
await browser.close()
console.log('The account page works')
process.exit()
