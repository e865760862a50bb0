/** Uses `examples/chat` in a browser, on three processes, through a rolling restart and a kill. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { BrowserContext, Page } from 'playwright-core'
import { io } from 'socket.io-client'
import { launchChromium } from './chromium.js'

const PATIENCE_MS = 60_000
const LIMIT = 20
const HTML = '<img src=x>'
const env = { ...process.env, CLUSTER_SECRET: randomUUID(), PORT: '0' }

/** A place is empty while its server is being replaced. */
const servers: ({ child: ChildProcess; port: number } | undefined)[] = []
const PLACES = [0, 1, 2]

async function start(place: number): Promise<void> {
  const child = spawn(process.execPath, ['examples/chat/server.mjs'], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  process.on('exit', () => child.kill('SIGKILL'))
  const [line] = await once(child.stdout, 'data', { signal: AbortSignal.timeout(PATIENCE_MS) })
  servers[place] = { child, port: Number(/localhost:(\d+)/.exec(line)?.[1]) }
}

async function stop(place: number, signal: NodeJS.Signals): Promise<unknown> {
  const { child } = servers[place]!
  servers[place] = undefined
  child.kill(signal)
  return (await once(child, 'exit'))[0]
}

const urlOf = ({ port }: { port: number }): string => `http://127.0.0.1:${port}`
const serverFor = (place: number) => servers[place] ?? servers[(place + 1) % 3]!

/** A load balancer that prefers one place, so that each server has users. */
async function balancer(place: number): Promise<string> {
  const server = createServer(client => pipeline(client, connect(serverFor(place).port, '127.0.0.1'), client, () => {}))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return urlOf(server.address() as AddressInfo)
}

async function shows(page: Page, selector: string, expected: string[]): Promise<void> {
  const read = () => page.locator(selector).allTextContents()
  const end = performance.now() + PATIENCE_MS
  while (!isDeepStrictEqual(await read(), expected)) {
    if (performance.now() > end) assert.deepEqual(await read(), expected)
    await delay(50)
  }
}

const isAt = (page: Page, place: number): Promise<void> =>
  page.getByText(`on process ${serverFor(place).child.pid}`).waitFor()

async function open(context: BrowserContext, url: string): Promise<Page> {
  const page = await context.newPage()
  page.setDefaultTimeout(PATIENCE_MS)
  page.on('pageerror', assert.ifError)
  await page.goto(url)
  return page
}

async function login(name: string, url: string): Promise<Page> {
  const page = await open(await browser.newContext({ viewport: { width: 480, height: 360 } }), url)
  await page.getByLabel('Name').fill(name)
  await page.getByRole('button', { name: 'Log in' }).click()
  await page.getByText(`${name} on process`).waitFor()
  // The window is too small for the tips.
  await page.getByText('What to try').click()
  return page
}

async function say(page: Page, text: string): Promise<void> {
  await page.getByLabel('Message').fill(text)
  await page.keyboard.press('Enter')
}

/** A user without a browser, who stays on one server. */
async function guest(name: string, place: number) {
  const url = urlOf(servers[place]!)
  const { headers } = await fetch(`${url}/login`, {
    method: 'POST',
    body: new URLSearchParams({ name }),
    redirect: 'manual',
  })
  const cookie = headers
    .getSetCookie()
    .map(line => line.split(';')[0])
    .join('; ')
  const socket = io(url, { transports: ['websocket'], extraHeaders: { cookie }, forceNew: true, reconnection: false })
  await new Promise((resolve, reject) => socket.once('welcome', resolve).once('connect_error', reject))
  return socket
}

/** Sends messages until the signal aborts, under new names because of the rate limit. */
async function talk(place: number, prefix: string, signal: AbortSignal): Promise<{ prefix: string; texts: string[] }> {
  const texts: string[] = []
  while (!signal.aborted) {
    const socket = await guest(`${prefix}-${texts.length}`, place)
    do {
      texts.push(`${prefix} ${texts.length}`)
      socket.emit('say', texts.at(-1))
      await delay(250)
    } while (texts.length % LIMIT > 0 && !signal.aborted)
    // The reply shows that the server has read all messages.
    await new Promise(resolve => socket.once('refused', resolve).emit('say', { not: 'text' }))
    socket.close()
  }
  return { prefix, texts }
}

/** Meanwhile the other two servers send, and their users must get each message once and in order. */
async function replace(place: number, signal: NodeJS.Signals): Promise<void> {
  const others = PLACES.filter(other => other !== place)
  const page = pages[place]!
  await guest('ghost', place)
  await allList([...names, 'ghost'])
  const replaced = new AbortController()
  const prefixOf = (other: number): string => `${signal}-${place}-${other}`
  const talks = Promise.all(others.map(other => talk(other, prefixOf(other), replaced.signal)))
  for (const other of others) await page.getByText(`${prefixOf(other)} 0`).waitFor()
  assert.equal(await stop(place, signal), signal === 'SIGKILL' ? null : 0)
  await isAt(page, place)
  await shows(page, '#online li:text-is("ghost")', [])
  await start(place)
  replaced.abort()
  for (const { prefix, texts } of await talks)
    for (const other of others) await shows(pages[other]!, `#messages span:has-text("${prefix}")`, texts)
  await page.reload()
  await isAt(page, place)
  await allList(names)
  console.log(`ok at ${Math.round(process.uptime())} s: ${signal} to server ${place}`)
}

async function allList(users: string[]): Promise<void> {
  for (const page of pages) await shows(page, '#online li', users.toSorted())
}

const [browser] = await Promise.all([launchChromium(), ...PLACES.map(start)])
const urls = await Promise.all(PLACES.map(balancer))
const names = ['ann', 'bob', HTML]
const pages = await Promise.all(names.map((name, place) => login(name, urls[place]!)))
const [ann, bob, third] = pages as [Page, Page, Page]
await allList(names)

// Rooms are separate, and names and messages stay text.
await bob.getByRole('link', { name: 'help' }).click()
await shows(bob, '#online li', ['bob'])
await shows(ann, '#online li', [HTML, 'ann'])
await say(third, HTML)
await shows(ann, '#messages p > *', [HTML, `from process ${servers[2]!.child.pid}`, HTML])
await say(bob, 'Anyone here?')
await shows(bob, '#messages span', ['Anyone here?'])
await bob.getByRole('link', { name: 'general' }).click()
await allList(names)
await shows(ann, '#messages span', [HTML])

// SIGINT drains as SIGTERM does, without the wait for a load balancer.
for (const place of PLACES) await replace(place, 'SIGINT')
await replace(0, 'SIGKILL')

// The servers share the limit: none of them alone gets enough messages to refuse one.
const tabs = [ann, ...(await Promise.all(urls.slice(1).map(url => open(ann.context(), url))))]
let accepted = 0
for (; accepted < 3 * LIMIT; accepted++) {
  const tab = tabs[accepted % 3]!
  await say(tab, `Number ${accepted}.`)
  const refusal = tab.getByText('Too many messages')
  await tab.getByText(`Number ${accepted}.`).or(refusal).waitFor()
  if (await refusal.isVisible()) break
}
assert(accepted >= LIMIT && accepted < 3 * LIMIT, `${accepted} messages passed`)

// A logout closes the sockets of its session on all servers, and leaves the user's other session alone.
const phone = await guest('ann', 1)
const cookies = await ann.context().cookies()
await ann.getByRole('button', { name: 'Log out' }).click()
for (const tab of tabs) await tab.getByLabel('Name').waitFor()
await ann.context().addCookies(cookies)
await tabs[1]!.reload()
await tabs[1]!.getByLabel('Name').waitFor()
assert(phone.connected)
phone.close()
for (const page of [bob, third]) await shows(page, '#online li', [HTML, 'bob'])

console.log(`ok at ${Math.round(process.uptime())} s: a limit after ${accepted} messages, and the logout`)
await browser.close()
process.exit()
