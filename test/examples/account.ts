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
import { request } from 'node:http'
import { pathToFileURL } from 'node:url'
import type { Page, Request } from 'playwright-core'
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
  page.on('request', one => (posts += Number(one.method() === 'POST')))
  const [sent, loaded] = [page.waitForEvent('request'), page.waitForEvent('load')]
  children[0]!.kill('SIGSTOP')
  await page.mouse.click(box.x + 5, box.y + 5)
  await sent
  await page.mouse.click(box.x + 5, box.y + 5)
  children[0]!.kill('SIGCONT')
  await loaded
  return posts
}

/** Submits the login form, and stops the request when the server has acted on it, so that the browser gets no cookie. */
async function stopLogin(page: Page, fields: Record<string, string>): Promise<void> {
  await fill(page, fields)
  const handled = Promise.withResolvers<Response>()
  const forward = async (sent: Request): Promise<Response> => {
    const { origin = '', cookie = '', 'content-type': type = '' } = await sent.allHeaders()
    const headers = { origin, cookie, 'content-type': type }
    return await fetch(sent.url(), { method: 'POST', headers, body: sent.postData(), redirect: 'manual' })
  }
  await page.route('**/login', route => handled.resolve(forward(route.request())), { times: 1 })
  const session = await page.context().newCDPSession(page)
  await page.getByRole('button', { name: 'Log in' }).click({ noWaitAfter: true })
  assert.equal((await handled.promise).status, 303)
  await session.send('Page.stopLoading')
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

/** Shows what the server `a` has sent earlier, as an old tab would. */
async function showAgain(page: Page, body: string): Promise<void> {
  await page.route(`${a}/`, route => route.fulfill({ contentType: 'text/html', body }), { times: 1 })
  await page.goto(a)
}

/** Sends a form with the cookies of a page, as another tab would. */
const post = (page: Page, url: string, form: Record<string, string>) =>
  page.request.post(url, { headers: { origin: new URL(url).origin }, form })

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

// A login that is stopped and repeated is one device, also from an old form in a browser that is logged in.
// The example allows each user ten attempts a minute, and these steps come close to that.
const BOB = { Name: 'bob', Password: FIRST }
const desktop = await browser.newPage({ userAgent: 'Firefox/140.0', viewport: { width: 400, height: 700 } })
desktop.setDefaultTimeout(PATIENCE_MS)
await desktop.goto(a)
const form = await desktop.content()
for (const openAgain of [() => desktop.goto(b), async () => {}]) {
  await showAgain(desktop, form)
  await stopLogin(desktop, BOB)
  await openAgain()
  assert.equal(await submit(desktop, 'Log in', BOB), 'Account of bob')
  await ofBob.goto(a)
  await desktop.reload()
  for (const page of [ofBob, desktop]) assert.equal(await page.locator('li').count(), 2)
}

// A login that is stopped during the check of its password begins no session.
const stopped = request(`${a}/login`, {
  method: 'POST',
  headers: { origin: a, 'content-type': 'application/x-www-form-urlencoded' },
}).on('error', () => {})
await new Promise<void>(resolve => stopped.end(`user=ann&password=${SECOND}`, resolve))
await fetch(a)
stopped.destroy()
for (let n = 0; n < 2; n++) await post(tablet, `${a}/login`, { user: 'nobody', password: 'takes as long' })
await laptop.reload()
assert.equal(await laptop.locator('li').count(), 2)

// End finds a device whose id has changed since the list was loaded.
await post(ofBob, `${a}/confirm`, { password: FIRST })
const handles = []
for (const url of [b, a]) {
  await ofBob.goto(url)
  handles.push(await ofBob.locator('[name="handle"]').inputValue())
}
assert.equal(handles[0], handles[1], 'each member knows the device by the same handle')
const cookieBefore = (await cookieOf(desktop)).value
await post(desktop, `${b}/confirm`, { password: FIRST })
assert.notEqual((await cookieOf(desktop)).value, cookieBefore)
const ofDesktop = await steal(desktop)
const oldList = await ofBob.content()
await submit(ofBob, 'End')
assert.deepEqual(await ofDesktop(), [401])
await showAgain(ofBob, oldList)
await submit(ofBob, 'End')
assert.match(String(await ofBob.getByRole('alert').textContent()), /^That device was not found/)
await shoot(ofBob, 'not-found')

// One member counts the attempts of a name. Of so many names, some belong to the member that hangs.
children[1]!.kill('SIGSTOP')
const responses = await Promise.all(
  Array.from({ length: 20 }, (_, n) => post(desktop, `${a}/login`, { user: `user${n}`, password: 'wrong' })),
)
children[1]!.kill('SIGCONT')
assert.deepEqual(new Set(responses.map(response => response.status())).difference(new Set([401])), new Set([503]))
await showAgain(desktop, await responses.find(response => response.status() === 503)!.text())
assert.match((await messagesOf(desktop)).join(), /try again/)
assert.match(await desktop.getByLabel('Name').inputValue(), /^user\d+$/)
await shoot(desktop, 'try-again')
await submit(desktop, 'Log in', { Password: 'wrong' })
assert.match((await messagesOf(desktop)).join(), /^The name or password is wrong/)
await browser.close()
console.log('The account page works')
process.exit()
