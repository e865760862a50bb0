/** Uses `examples/account` in a browser, on two members. An argument names a file for a screenshot. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { pathToFileURL } from 'node:url'
import type { Page } from 'playwright-core'
import { launchChromium } from './chromium.js'

const PATIENCE_MS = 60_000
const [FIRST, SECOND] = [randomUUID(), randomUUID()]
const env = { ...process.env, CLUSTER_SECRET: randomUUID(), FIRST_PASSWORD: FIRST, PORT: '0' }

const children: ChildProcess[] = []

async function start(): Promise<string> {
  const child = spawn(process.execPath, ['examples/account/server.mjs'], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  children.push(child)
  process.on('exit', () => child.kill('SIGKILL'))
  const [line] = await once(child.stdout, 'data', { signal: AbortSignal.timeout(PATIENCE_MS) })
  return `http://127.0.0.1:${/localhost:(\d+)/.exec(line)?.[1]}`
}

async function submit(page: Page, button: string, fields: Record<string, string> = {}): Promise<string | null> {
  for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text)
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
const { accountPage } = await import(pathToFileURL('examples/account/pages.mjs').href)
const MARKUP = '</title><b>&lt;</b>'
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
if (process.argv[2]) await laptop.screenshot({ path: process.argv[2] })

const ofPhone = await steal(phone)
assert.equal(await submit(laptop, 'End'), 'Confirm that it is you')
assert.equal(await submit(laptop, 'Confirm', { Password: 'wrong' }), 'Confirm that it is you')
await submit(laptop, 'Confirm', { Password: FIRST })
await submit(laptop, 'End')
await phone.getByText('Disconnected').waitFor()
assert.deepEqual(await ofPhone(), [401])

const ofLaptop = await steal(laptop)
assert.deepEqual(await ofLaptop(), [200])
assert.equal(await submit(laptop, 'Change', { 'Current password': FIRST, 'New password': SECOND }), 'Account of ann')
assert.deepEqual([await ofLaptop(), await isRemembered(laptop), await laptop.locator('li').count()], [[401], true, 1])
await tablet.getByText('Disconnected').waitFor()
await tablet.goto(b)
assert.equal(await submit(tablet, 'Log in', { Name: 'ann', Password: FIRST }), 'Log in')
assert.equal(await submit(tablet, 'Log in', { Name: 'ann', Password: SECOND }), 'Account of ann')

assert.equal((await ofBob.request.post(`${a}/logout`, { headers: { origin: 'http://other.test' } })).status(), 403)
assert.equal(await ofBob.getByRole('status').textContent(), 'Online')
await ofBob.request.post(`${a}/logout`, { headers: { origin: a } })
await ofBob.getByText('Disconnected').waitFor()

// The server waits for the second click, at which the browser cancels the first request.
await ofBob.goto(a)
let logins = 0
ofBob.on('request', request => request.url().endsWith('/login') && ++logins === 2 && children[0]?.kill('SIGCONT'))
await ofBob.getByLabel('Name').fill('bob')
await ofBob.getByLabel('Password').fill(FIRST)
children[0]?.kill('SIGSTOP')
await ofBob.evaluate("for (const ms of [0, 200]) setTimeout(() => document.querySelector('button').click(), ms)")
await ofBob.getByText('Online').waitFor()
await ofBob.goto(b)
// The cancelled login has a session of its own.
assert.deepEqual([logins, await ofBob.locator('li').count(), await ofBob.getByText('This device').count()], [2, 2, 1])
await browser.close()
console.log('The account page works')
process.exit()
