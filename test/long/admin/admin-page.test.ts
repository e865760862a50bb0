import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import Keyv from 'keyv'
import type { Page } from 'playwright-core'
import { type AdminPermission, AdminService } from '../../../lib/admin/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { tomcatHome } from '../../../lib/integrations/tomcat/index.js'
import { confirm, endsAndDrains, findUser, goTo, inBrowser, open, openAt, shown } from '../../helpers/dashboard.js'
import { loopbackGroup, multicastPort, until } from '../../helpers/loopback-cluster.js'

/** The script of axe-core, which checks accessibility, including contrast. */
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const SERVER = fileURLToPath(new URL('../../helpers/dashboard-server.js', import.meta.url))

const ALL: AdminPermission[] = ['read', 'attributes', 'keys', 'act']

/** Loads an address anew, as from a bookmark. */
async function load(page: Page, address: string): Promise<void> {
  await page.goto('about:blank')
  await page.goto(address)
}

function focusedText(page: Page): Promise<string> {
  return page.evaluate('document.activeElement.textContent')
}

/** Presses Tab until the focus is on the element with this text. */
async function tabTo(page: Page, text: string, key = 'Tab'): Promise<void> {
  for (let presses = 0; presses < 20; presses++) {
    await page.keyboard.press(key)
    if ((await focusedText(page)) === text) return
  }
  throw new Error(`${key} does not reach ${text}`)
}

/** Searches for keys, and returns the pattern that the page sent and the keys that it shows. */
async function searchKeys(page: Page, term: string): Promise<[match: string, ...keys: string[]]> {
  await page.getByLabel('Part of a key').fill(term)
  const [request] = await Promise.all([page.waitForRequest('**/api/find-keys'), page.keyboard.press('Enter')])
  await page.getByText(/^(One key|\w+ keys)$/).waitFor()
  return [request.postDataJSON().match, ...(await page.getByRole('rowheader').allTextContents()).sort()]
}

/** Changes all further reports. */
async function changeReports(page: Page, url: string, change: object): Promise<void> {
  const report = (await (await fetch(`${url}api/report`)).json()) as object
  await page.route('**/api/report', route => route.fulfill({ json: { ...report, ...change } }))
}

function violationsOf(page: Page): Promise<unknown> {
  return page.evaluate('axe.run().then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes[0].html]))')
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
    await goTo(page, 'Events')
    await page.getByText('b stopped responding').waitFor()
    await goTo(page, 'Sessions')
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

  await tabTo(page, 'Sessions', 'Shift+Tab')
  await keyboard.press('Enter')
  await shown(page, 'Sessions')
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
      a.map('N'.repeat(64)).set('K'.repeat(300), 1)
      const { page } = await open(t, browser, a, { colorScheme, may: ALL })
      await goTo(page, 'Sessions')
      await page.getByLabel('User').fill(user)
      await page.getByLabel('Show attribute values').check()
      await page.getByRole('button', { name: 'Find' }).click()
      await page.getByText('One session').waitFor()
      await page.evaluate(AXE)
      await goTo(page, 'Keys')
      await page.getByRole('button', { name: 'Search' }).click()
      for (const [view, content] of [
        ['Keys', 'One key'],
        ['Overview', 'Memory limits'],
        ['Sessions', 'One session'],
        ['Events', 'MMMM'],
      ] as const) {
        await goTo(page, view)
        await page.getByText(content).waitFor()
        for (const width of [1_280, 375, 320]) {
          await page.setViewportSize({ width, height: 800 })
          // The charts follow the new width a moment later. If the page still scrolls sideways then, this fails.
          await until(() => page.evaluate<boolean>('document.documentElement.scrollWidth <= innerWidth'))
          t.deepEqual(await violationsOf(page), [], `${view} ${width}`)
        }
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
  t.false(await before.page.getByRole('link', { name: 'Keys' }).isVisible())
  const reader = await open(t, browser, a, { may: ['read', 'keys'] })
  await goTo(reader.page, 'Keys')
  await reader.page.getByLabel('Name').selectOption('login (counters)')
  await reader.page.getByRole('button', { name: 'Search' }).click()
  await reader.page.getByRole('row', { name: 'ann 6 23 h' }).waitFor()
  t.is(await reader.page.getByRole('button', { name: /^Delete/ }).count(), 0)
  const { page, faults } = await open(t, browser, a, { may: ['read', 'keys', 'act'], bypassCSP: true })
  await goTo(page, 'Keys')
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

inBrowser('each view has an address, and back, forward and reload work under a mount path', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  a.map('first').set('other', 1)
  a.map('shop:prices').set('tea', 1)
  const { page, faults, url } = await open(t, browser, a, { may: ALL, mountPath: '/ops/admin' })
  const expect = async (view: string, fragment: string): Promise<void> => {
    await shown(page, view)
    await page.getByRole('heading', { name: /^Cluster test/ }).waitFor()
    t.is(page.url(), url + fragment)
    t.deepEqual(await page.locator('[aria-current=page]').allTextContents(), [view])
    t.regex(await page.title(), new RegExp(`^(\\(\\d+\\) )?${view === 'Overview' ? '' : `${view} – `}Cluster test-`))
    t.is(await page.locator('[id$=-view]:visible').getAttribute('id'), `${view.toLowerCase()}-view`)
    t.true(await page.locator('#verdict').isVisible())
  }
  const steps = [
    ['Overview', ''],
    ['Sessions', '#/sessions'],
    ['Keys', '#/keys'],
    ['Events', '#/events'],
    ['Overview', '#/'],
  ] as const
  for (const [view, fragment] of steps.slice(1)) {
    await goTo(page, view)
    await expect(view, fragment)
    t.is(await page.evaluate('document.activeElement.id'), 'view-title')
  }
  for (const [view, fragment] of steps.slice(0, -1).reverse()) {
    await page.goBack()
    await expect(view, fragment)
    t.is(await page.evaluate('document.activeElement.id'), 'view-title')
  }
  for (const [view, fragment] of steps.slice(1)) {
    await page.goForward()
    await expect(view, fragment)
    await page.reload()
    await expect(view, fragment)
  }
  for (const fragment of ['#/nothing', '#/constructor', '#/keys/map/%E0%A4', '#/keys/leader/jobs']) {
    await load(page, url + fragment)
    await expect('Overview', fragment)
  }
  await load(page, `${url}#/keys/map/shop:prices`)
  await page.getByRole('rowheader', { name: 'tea' }).waitFor()
  await page.getByLabel('Name').selectOption('first (map)')
  await page.getByRole('rowheader', { name: 'other' }).waitFor()
  await expect('Keys', '#/keys/map/first')
  // The charts were made while the overview was hidden.
  await goTo(page, 'Overview')
  await until(() => page.evaluate<boolean>('document.querySelector("canvas").clientWidth > 300'))
  t.deepEqual(faults, [])
  await load(page, `${url}#/keys/map/gone`)
  await page.getByText('No member has opened map "gone"').waitFor()
})

inBrowser('a name leads to its keys by keyboard alone, and no secret enters the address', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  a.leader('jobs')
  a.map('a-first')
  for (const key of ['my-secret-code', 'other']) a.map('codes').set(key, 1)
  const session = a.sessions.create()
  void a.users.login(session, 'ada')
  const { page, faults, url } = await open(t, browser, a, { may: ALL })
  const { keyboard } = page
  const addresses = new Set<string>()
  page.on('framenavigated', frame => addresses.add(frame.url().slice(url.length)))
  t.is(await page.getByRole('link', { name: 'jobs' }).count(), 0)
  await tabTo(page, 'codes')
  a.map('codes').set('third', 1)
  a.map('added')
  await page.getByRole('row', { name: /^codes map 3 keys/ }).waitFor()
  await page.getByRole('link', { name: 'added' }).waitFor()
  t.is(await focusedText(page), 'codes', 'a refresh keeps the focus')
  await keyboard.press('Enter')
  await page.getByText('3 keys', { exact: true }).waitFor()
  await keyboard.press('Tab')
  await keyboard.press('Tab')
  await keyboard.type('secret\n')
  await page.getByText('One key').waitFor()
  await tabTo(page, 'Delete')
  await keyboard.press('Enter')
  await page.getByRole('dialog').waitFor()
  t.is(await page.evaluate('history.state'), null)
  await page.goBack()
  await shown(page, 'Overview')
  t.false(await page.getByRole('dialog').isVisible(), 'leaving a view cancels its question')
  t.is(await focusedText(page), 'codes')
  await page.goForward()
  await page.getByText('One key').waitFor()
  await page.goBack()
  await shown(page, 'Overview')
  await keyboard.press('Enter')
  await page.getByText('3 keys', { exact: true }).waitFor()

  await tabTo(page, 'Sessions', 'Shift+Tab')
  await keyboard.press('Enter')
  await shown(page, 'Sessions')
  await keyboard.press('Tab')
  await keyboard.type('ada')
  await keyboard.press('Tab')
  await keyboard.type(`${session.id}\n`)
  await page.getByText('One session').waitFor()
  t.deepEqual([...addresses].sort(), ['', '#/keys/map/codes', '#/sessions'])
  t.is(await page.evaluate('history.state'), null)
  await page.reload()
  t.is(await page.getByLabel('User').inputValue(), '')
  t.deepEqual(faults, [])
})

inBrowser('without the permission, keys are not offered, and their address says why', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  a.map('codes').set('secret', 1)
  const may: AdminPermission[] = ['read']
  const { page, faults, url } = await open(t, browser, a, { may })
  await page.getByRole('row', { name: /^codes map/ }).waitFor()
  t.deepEqual(await page.getByRole('link').allTextContents(), ['Overview', 'Sessions', 'Events'])
  await load(page, `${url}#/keys/map/codes`)
  await page.getByText('This view needs the permission keys').waitFor()
  t.false(await page.getByRole('button', { name: 'Search' }).isVisible())
  await page.evaluate(AXE)
  t.deepEqual(await violationsOf(page), [])
  may.push('keys')
  await page.getByRole('rowheader', { name: 'secret' }).waitFor()
  may.pop()
  await page.getByText('This view needs the permission keys').waitFor()
  t.false(await page.getByText('secret').isVisible())
  t.deepEqual(faults, [])
})

inBrowser('events are loaded only while their view is shown', async (t, browser) => {
  const { page } = await open(t, browser, await loopbackGroup(t)('a'))
  let requests = 0
  page.on('request', request => {
    if (request.url().includes('api/events')) requests++
  })
  for (let n = 0; n < 2; n++) await page.waitForResponse('**/api/report')
  t.is(requests, 0)
  await goTo(page, 'Events')
  await until(() => requests >= 2)
  await page.route('**/api/events?*', route => route.fulfill({ status: 503, json: { error: 'Busy' } }))
  await page.getByText('The events cannot be loaded: Busy').waitFor()
})

inBrowser('on a phone with many problems, the verdict and the searches fit in the first screen', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  for (let n = 0; n < 50; n++) a.map('prices').set(`key ${n}`, n)
  const viewport = { width: 375, height: 667 }
  const { page, faults, url } = await open(t, browser, a, { may: ALL, viewport })
  const problems = Array.from({ length: 30 }, (_, n) => `web-${n} is missing, and has been for a long time now`)
  await changeReports(page, url, { problems })
  const verdict = page.getByRole('region', { name: 'There are 30 problems' })
  await verdict.waitFor()
  await page.evaluate(AXE)
  for (const [view, submit] of [['Overview'], ['Events'], ['Sessions', 'Find'], ['Keys', 'Search']] as const) {
    await goTo(page, view)
    t.regex(await page.title(), /^\(30\) /)
    t.true((await verdict.boundingBox())!.height < 120, view)
    t.true(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), view)
    t.deepEqual(await violationsOf(page), [], view)
    if (submit === undefined) continue
    const { y, height } = (await page.getByRole('button', { name: submit }).boundingBox())!
    t.is(await page.evaluate('scrollY'), 0)
    t.true(y + height <= viewport.height, `${view} ${y}`)
  }
  await page.getByRole('button', { name: 'Search' }).click()
  await page.getByText('50 keys', { exact: true }).waitFor()
  await page.evaluate('scrollTo(0, 2000)')
  t.is((await verdict.boundingBox())!.y, 0, 'the verdict stays in the window')
  await page.getByRole('button', { name: 'Show all' }).press('Enter')
  t.true(await page.evaluate('problems.scrollHeight === problems.clientHeight'))
  await page.getByRole('button', { name: 'Show less' }).press('Enter')
  t.true((await verdict.boundingBox())!.height < 120)
  await changeReports(page, url, { problems: ['b is missing'] })
  await page.getByRole('heading', { name: 'There is a problem' }).waitFor()
  t.false(await page.getByRole('button', { name: 'Show all' }).isVisible())
  t.deepEqual(faults, [])
})

inBrowser('a term without wildcards finds substrings, and a pattern is sent as it is', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const [long, emoji] = ['x'.repeat(254), '🍵'.repeat(254)]
  for (const key of ['ann', 'joanna', 'C:\\dir\\', 'a*b', long, emoji]) a.map('names').set(key, 1)
  const { page, faults } = await open(t, browser, a, { may: ALL })
  await goTo(page, 'Keys')
  t.deepEqual(await searchKeys(page, 'ann'), ['*ann*', 'ann', 'joanna'])
  t.deepEqual(await searchKeys(page, 'ann*'), ['ann*', 'ann'])
  t.deepEqual(await searchKeys(page, 'a?n'), ['a?n', 'ann'])
  t.deepEqual(await searchKeys(page, 'a\\*b'), ['a\\*b', 'a*b'])
  t.deepEqual(await searchKeys(page, '\\dir\\'), ['*\\\\dir\\\\*', 'C:\\dir\\'])
  t.deepEqual(await searchKeys(page, 'nobody'), ['*nobody*'])
  for (const term of [long, emoji]) t.deepEqual(await searchKeys(page, term), [`*${term}*`, term])
  for (const term of [`${long}x`, '\\'.repeat(128), `${long}***`]) {
    t.is((await searchKeys(page, ''))[0], '*')
    await page.getByLabel('Part of a key').fill(term)
    await page.keyboard.press('Enter')
    await page.getByText('The search term is too long').waitFor()
    t.is(await page.getByRole('rowheader').count(), 0)
  }
  t.deepEqual(faults, [])
})

inBrowser('a search finds a namespace, and a key by the full name that the list shows', async (t, browser) => {
  const cluster = await loopbackGroup(t)('a')
  for (const namespace of ['users', 'orders'])
    await new Keyv({ store: new KeyvTribeline({ cluster }), namespace }).set('ann', 1)
  const { page, faults } = await open(t, browser, cluster, { may: ALL })
  await goTo(page, 'Keys')
  t.deepEqual(await searchKeys(page, 'ann'), ['*ann*', 'orders:ann', 'users:ann'])
  for (const term of ['users', 'users:', 'users:ann'])
    t.deepEqual(await searchKeys(page, term), [`*${term}*`, 'users:ann'])
  t.deepEqual(faults, [])
})

inBrowser('keys that look the same are read and deleted by their exact spelling', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const map = a.map('codes')
  map.set('ann', 'the plain one')
  map.set('login:ann', 'the prefixed one')
  const { page, faults } = await open(t, browser, a, { may: ALL })
  const keys = [
    { key: 'ann', bytes: 1 },
    { key: 'ann', exact: 'login:ann', bytes: 1 },
  ]
  const json = { kind: 'map', name: 'codes', keys, more: false }
  await page.route('**/api/find-keys', route => route.fulfill({ json }))
  await page.getByRole('link', { name: 'codes' }).click()
  await page.getByText('2 keys', { exact: true }).waitFor()
  t.deepEqual(await page.getByRole('rowheader').allTextContents(), ['ann', 'ann'])
  await page.getByRole('button', { name: 'Show the value of ann' }).last().click()
  await page.getByText('the prefixed one').waitFor()
  await page.getByRole('button', { name: 'Delete ann' }).last().click()
  await page.getByRole('button', { name: 'Delete key' }).click()
  await page.getByText('The key is deleted on all members').waitFor()
  t.deepEqual([map.has('ann'), map.has('login:ann')], [true, false])
  await page.getByRole('button', { name: 'Show the value of ann' }).click()
  await page.getByText('the plain one').waitFor()
  t.deepEqual(faults, [])
})

inBrowser('text in any script stays as it is, and control characters are replaced', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const hebrew = 'שלום!'
  const readable = ['می\u200cخواهم', 'क्\u200dष हिन्दी', '👩\u200d💻❤\ufe0f', '日本語\u3000キー', hebrew, 'שלום\u200f 1']
  const harmful = ['\u202e', '\u202b', '\u2067', '\u2069', '\u2029', '\u200f', '\u001b', '\u0085', '\r']
  for (const text of readable) a.map('texts').set(text, `${text}\r\n\tend`)
  for (const [at, character] of harmful.entries()) a.map('controls').set(`${at}${character}x`, 1)
  a.map('controls').set('שלום\u202ex', 1)
  a.map('texts').set('json', { שם: 'דן' })
  const { page, faults } = await open(t, browser, a, { may: ALL })
  await page.getByRole('link', { name: 'texts' }).click()
  for (const text of readable) {
    t.true((await searchKeys(page, text)).includes(text), text)
    await page.getByRole('button', { name: 'Show the value' }).click()
    t.is(await page.locator('pre').textContent(), `${text}\r\n\tend`)
  }
  await searchKeys(page, hebrew)
  await page.getByRole('button', { name: 'Delete' }).click()
  for (const selector of ['#keys-rows th', '#confirm-text bdi']) {
    const [first, last] = await page.evaluate<[number, number]>(`[0, ${hebrew.length - 1}].map(at => {
      const range = new Range()
      const text = document.querySelector('${selector}').firstChild
      range.setStart(text, at)
      range.setEnd(text, at + 1)
      return range.getBoundingClientRect().x
    })`)
    t.true(last < first, `${selector}: right-to-left text ends on the left`)
  }
  await page.keyboard.press('Escape')
  await searchKeys(page, 'json')
  await page.getByRole('button', { name: 'Show the value' }).click()
  const [name, value] = [await page.getByText('"שם"').boundingBox(), await page.getByText('"דן"').boundingBox()]
  t.true(name!.x < value!.x, 'in JSON, a name stays before its value')
  await page.getByLabel('Name').selectOption('controls (map)')
  t.deepEqual(await searchKeys(page, 'x'), ['*x*', ...harmful.map((_, at) => `${at}\ufffdx`), 'שלום\ufffdx'])
  t.is(await page.getByRole('button', { name: 'Delete 0\ufffdx' }).count(), 1)
  t.deepEqual(faults, [])
})

inBrowser('a pasted space hides no user, and a user whose name has one stays reachable', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const names = ['bob', 'ann', 'ann ']
  for (const user of names) await a.users.login(a.sessions.create(), user)
  const { page, faults } = await open(t, browser, a)
  await goTo(page, 'Sessions')
  for (const [pasted, user, left] of [
    ['bob ', 'bob', [0, 1, 1]],
    ['ann ', '"ann "', [0, 1, 0]],
  ] as const) {
    await findUser(page, pasted)
    await page.getByRole('cell', { name: user, exact: true }).waitFor()
    await confirm(page, `Log out ${user} everywhere`, 'Log out')
    await page.getByText('No sessions').waitFor()
    t.deepEqual(
      names.map(name => a.users.count(name)),
      [...left],
    )
  }
  t.deepEqual(faults, [])
})

inBrowser('a pasted space hides no key, and a key that has one stays reachable', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const map = a.map('names')
  for (const key of ['ann', 'ann ', 'ann lee', 'bob', ' eve']) map.set(key, 1)
  const { page, faults } = await open(t, browser, a, { may: ALL })
  await goTo(page, 'Keys')
  for (const [term, ...keys] of [
    ['bob ', 'bob'],
    [' b?b', 'bob'],
    [' e*', '" eve"'],
    ['ann ', '"ann "', 'ann', 'ann lee'],
  ])
    t.deepEqual((await searchKeys(page, term!)).slice(1), keys)
  await confirm(page, 'Delete "ann "', 'Delete key')
  await page.getByText('The key is deleted on all members').waitFor()
  t.deepEqual([map.has('ann'), map.has('ann ')], [true, false])
  t.deepEqual(faults, [])
})

inBrowser('a slow or failed search leaves nothing of the previous user', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  for (const user of ['ann', 'bob', 'eve']) await a.users.login(a.sessions.create(), user)
  const { page } = await open(t, browser, a)
  const offered = (): Promise<string[]> => page.getByRole('button', { name: /^(End|Log out)/ }).allTextContents()
  const slow = Promise.withResolvers<void>()
  await page.route('**/api/sessions?*=bob*', route => slow.promise.then(() => route.continue()))
  await page.route('**/api/sessions?*=dan*', route => route.fulfill({ status: 503, json: { error: 'Busy' } }))
  await goTo(page, 'Sessions')
  for (const [user, text] of [
    ['dan', 'Busy'],
    ['bob', 'Searching …'],
  ] as const) {
    await findUser(page, 'ann')
    await page.getByRole('button', { name: 'Log out ann everywhere' }).waitFor()
    await findUser(page, user)
    await page.getByText(text).waitFor()
    t.deepEqual(await offered(), [])
  }
  await findUser(page, 'eve')
  await page.getByRole('cell', { name: 'eve' }).waitFor()
  slow.resolve()
  await page.waitForEvent('requestfinished', request => request.url().includes('=bob'))
  await page.waitForResponse('**/api/report')
  t.deepEqual(await offered(), ['Log out eve everywhere', 'End'])
})

inBrowser('a logout says if it has ended nothing, or is not confirmed', async (t, browser) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const join = loopbackGroup(t)
  // A server that has ended counts only if it may have a disk.
  const [a, b] = await Promise.all([join('a', { persist: folder }), join('b')])
  await a.users.login(a.sessions.create(), 'ann')
  const { page } = await open(t, browser, a)
  await goTo(page, 'Sessions')
  await findUser(page, 'Ann')
  await confirm(page, 'Log out Ann everywhere', 'Log out')
  await page.getByRole('alert').getByText('The user Ann had no session').waitFor()
  b.channel.destroy()
  await page.getByText('b is missing').waitFor()
  await findUser(page, 'ann')
  await confirm(page, 'Log out ann everywhere', 'Log out')
  await page.getByRole('alert').getByText('Some members have not confirmed the logout').waitFor()
  t.is(a.users.count('ann'), 0)
})

for (const [kind, options, next] of [
  ['clients', { rebalance: { weight: 5 } }, '100'],
  ['sessions', { sessions: { manager: 'backup', weight: 5 } }, '200'],
] as const) {
  inBrowser(`the dialog opens with the member's present weight for ${kind}`, async (t, browser) => {
    const { page, faults } = await open(t, browser, await loopbackGroup(t)('a', options))
    const field = page.getByRole('spinbutton', { name: 'Weight' })
    await page.getByRole('button', { name: 'Weight' }).click()
    t.is(await field.inputValue(), '5')
    await field.fill(next)
    await Promise.all([page.waitForResponse('**/api/weight'), page.keyboard.press('Enter')])
    // The page asks for a report only when it has shown the one before.
    for (let n = 0; n < 2; n++) await page.waitForRequest('**/api/report')
    await page.getByRole('button', { name: 'Weight' }).click()
    t.is(await field.inputValue(), next)
    await field.fill('-1')
    await page.keyboard.press('Escape')
    await page.getByRole('button', { name: 'Drain' }).click()
    await page.getByRole('button', { name: 'Drain a' }).waitFor()
    t.false(await field.isVisible())
    t.deepEqual(faults, [])
  })
}

inBrowser('an expired login is named as such, however the application refuses', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  await a.users.login(a.sessions.create(), 'ann')
  const may: AdminPermission[] = ['read', 'act']
  const { page } = await open(t, browser, a, { may })
  const verdict = page.getByRole('region', { name: 'The dashboard has no access' })
  await goTo(page, 'Sessions')
  for (const response of [
    undefined,
    { status: 401, body: 'Unauthorized' },
    { status: 302, headers: { location: '/login' } },
    { status: 200, contentType: 'text/html', body: '<h1>Log in</h1>' },
  ]) {
    await findUser(page, 'ann')
    await page.getByText('One session').waitFor()
    if (response === undefined) may.length = 0
    else await page.route('**/api/**', route => route.fulfill(response))
    await verdict.getByText('If your login has expired, reload').waitFor()
    // The alert of the previous round stands until this request begins.
    await Promise.all([page.waitForRequest('**/api/end-session'), confirm(page, /^End session/, 'End session')])
    await page.getByRole('alert').getByText('If your login has expired, reload').waitFor()
    may.push('read', 'act')
    await page.unrouteAll()
    await verdict.waitFor({ state: 'detached' })
  }
  t.is(a.users.count('ann'), 1)
})

inBrowser(
  'the dashboard of a drained member says that it has left, also after its process has ended',
  async (t, browser) => {
    const join = loopbackGroup(t)
    const [a] = await Promise.all([join('a'), join('b')])
    const { page } = await open(t, browser, a, { drain: () => a.drain({ graceMs: 0 }) })
    await page.getByRole('row', { name: 'a 127.0.0.1' }).getByRole('button', { name: 'Drain' }).click()
    await page.getByRole('dialog').getByText('This member serves the dashboard').waitFor()
    await page.getByRole('button', { name: 'Drain a' }).click()
    await page.locator('#problems').getByText('a has left the cluster. Use another member').waitFor()
    t.is(await page.getByRole('button', { name: 'Drain' }).count(), 0)
    await page.route('**/api/report', route => route.abort('connectionrefused'))
    await page.getByText(/a, which served this page, may be stalled, drained or stopped/).waitFor()
  },
)

inBrowser('the dashboard says within seconds that its own member is stopped, and recovers', async (t, browser) => {
  const child = fork(SERVER, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
  t.teardown(() => void child.kill('SIGKILL'))
  const [url] = (await once(child, 'message')) as [string]
  const { page } = await openAt(t, browser, url)
  const row = page.getByRole('row', { name: /^a 127.* ready/ })
  await row.waitFor()
  child.kill('SIGSTOP')
  const verdict = page.getByRole('heading', { name: 'The dashboard gets no response' })
  // Less than the timeout of a request.
  await verdict.waitFor({ timeout: 20_000 })
  t.regex(await page.title(), /^\(1\) /)
  t.false(await row.isVisible(), 'the old state is not shown as the present one')
  child.kill('SIGCONT')
  await verdict.waitFor({ state: 'detached' })
  await row.waitFor()
})

inBrowser('a request that never ends keeps the dashboard neither green nor from recovering', async (t, browser) => {
  const { page } = await open(t, browser, await loopbackGroup(t)('a'))
  await page.route('**/api/history', () => {})
  await page.reload()
  await page.getByRole('heading', { name: 'The dashboard gets no response' }).waitFor()
  await page.getByRole('row', { name: /^a 127.* ready/ }).waitFor()
  t.pass()
})

inBrowser('End and Drain work with persist', async (t, browser) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const join = loopbackGroup(t)
  const a = await join('a', { persist: path.join(folder, 'a') })
  await endsAndDrains(t, browser, a, await join('b', { persist: path.join(folder, 'b') }))
})
