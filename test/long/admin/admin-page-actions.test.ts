import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import type { AdminPermission } from '../../../lib/admin/index.js'
import { confirm, findUser, goTo, inBrowser, open } from '../../helpers/dashboard.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'

const PHONE = { viewport: { width: 375, height: 667 }, hasTouch: true, isMobile: true }

const buttonOf = (page: Page, name: string) => page.getByRole('button', { name, exact: true })

async function centerOf(page: Page, name: string): Promise<[x: number, y: number]> {
  const { x, y, width, height } = (await buttonOf(page, name).boundingBox())!
  return [x + width / 2, y + height / 2]
}

/** Stops the page's timers, so that a second click comes at once for the page, however busy this machine is. */
async function stopTime(page: Page): Promise<void> {
  await page.clock.install()
  await page.clock.pauseAt(Date.now() + 60_000)
}

inBrowser('a double click on "Drain a" does not answer the question that follows', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  a.sessions.create()
  let drained = 0
  const { page } = await open(t, browser, a, { drain: async () => drained++ })
  await stopTime(page)
  await buttonOf(page, 'Drain').click()
  await page.clock.runFor(1_000)
  await buttonOf(page, 'Drain a').click()
  await buttonOf(page, 'Drain anyway').waitFor()
  // The system counts the clicks of a double click, which can be slow. It does not count one if the pointer has moved.
  for (const clickCount of [1, 2]) {
    for (const name of ['Drain anyway', 'Cancel']) {
      await page.mouse.move(...(await centerOf(page, name)))
      await page.mouse.down({ clickCount })
      await page.mouse.up({ clickCount })
      t.true(await page.getByRole('dialog').isVisible(), `${name}, click ${clickCount}`)
      if (!t.passed) return
    }
    await page.clock.runFor(1_000)
  }
  t.is(drained, 0)
  await buttonOf(page, 'Drain anyway').click()
  await until(() => drained === 1)
})

inBrowser('on a phone, a double tap on "Delete" deletes no key', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const map = a.map('prices')
  map.set('tea', 1)
  const { page } = await open(t, browser, a, { may: ['read', 'keys', 'act'], ...PHONE })
  await page.getByRole('link', { name: 'prices' }).tap()
  await buttonOf(page, 'Delete tea').waitFor()
  await stopTime(page)
  await buttonOf(page, 'Delete tea').tap()
  await page.touchscreen.tap(...(await centerOf(page, 'Delete key')))
  t.true(await page.getByRole('dialog').isVisible())
  if (!t.passed) return
  await page.clock.runFor(1_000)
  t.true(map.has('tea'))
  // The browser counts taps by the real time.
  await sleep(500)
  await buttonOf(page, 'Delete key').tap()
  await until(() => !map.has('tea'))
})

inBrowser('a held Enter key answers no question', async (t, browser) => {
  const a = await loopbackGroup(t)('a', { rebalance: {} })
  a.sessions.create()
  const { page } = await open(t, browser, a)
  const hold = async (name: string, next: string): Promise<void> => {
    await buttonOf(page, name).focus()
    await page.keyboard.down('Enter')
    await buttonOf(page, next).waitFor()
    for (let repeats = 0; repeats < 3; repeats++) {
      await page.keyboard.down('Enter')
      t.true(await buttonOf(page, next).isVisible(), next)
    }
    await page.keyboard.up('Enter')
  }
  await hold('Weight', 'Set the weight')
  if (!t.passed) return
  await page.keyboard.press('Escape')
  await hold('Drain', 'Drain a')
  await hold('Drain a', 'Drain anyway')
})

inBrowser('the view Sessions repeats its search when the user returns to it', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  await a.users.login(a.sessions.create(), 'ann')
  const { page } = await open(t, browser, a)
  await goTo(page, 'Sessions')
  await findUser(page, 'ann')
  await page.getByText('One session').waitFor()
  await goTo(page, 'Events')
  await a.users.endAll('ann')
  await goTo(page, 'Sessions')
  t.false(await page.getByRole('cell', { name: 'ann' }).isVisible())
  if (t.passed) await page.getByText('No sessions').waitFor()
})

inBrowser('a warning about one user does not stand above the sessions of the next', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  await a.users.login(a.sessions.create(), 'bob')
  const { page } = await open(t, browser, a)
  await goTo(page, 'Sessions')
  await findUser(page, 'ann')
  await confirm(page, 'Log out ann everywhere', 'Log out')
  await page.getByRole('alert').getByText('had no session').waitFor()
  // A warning can also arrive after the next search.
  t.regex(String(await page.getByRole('alert').textContent()), /^The user ann had/)
  await findUser(page, 'bob')
  await page.getByText('One session').waitFor()
  t.false(await page.getByRole('alert').isVisible())
})

inBrowser('searches work after the permission for attributes is lost', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const session = a.sessions.create({ attributes: [['cart', 'tea']] })
  await a.users.login(session, 'ann')
  const may: AdminPermission[] = ['read', 'attributes']
  const { page, faults } = await open(t, browser, a, { may })
  const result = page.locator('#found', { hasNotText: 'Searching' })
  await goTo(page, 'Sessions')
  await page.getByLabel('Show attribute values').check()
  await page.getByLabel('Session id prefix').fill(session.id)
  await findUser(page, 'ann')
  await page.getByText("'tea'").waitFor()
  may.pop()
  await page.getByLabel('Show attribute values').waitFor({ state: 'hidden' })
  await goTo(page, 'Events')
  for (const search of [() => goTo(page, 'Sessions'), () => findUser(page, 'ann')]) {
    await search()
    t.is(await result.textContent(), 'One session')
    t.false(await page.getByText("'tea'").isVisible())
  }
  t.deepEqual(faults, [])
})

inBrowser('a key that is already gone loses its row, but not one whose members do not respond', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  const map = a.map('prices')
  for (const key of ['coffee', 'milk', 'tea']) map.set(key, 1)
  const { page } = await open(t, browser, a, { may: ['read', 'keys', 'act'] })
  const keys = async (): Promise<string[]> => (await page.getByRole('rowheader').allTextContents()).sort()
  await page.getByRole('link', { name: 'prices' }).click()
  await page.getByText('3 keys', { exact: true }).waitFor()
  for (const key of ['milk', 'tea']) map.delete(key)
  await confirm(page, 'Delete tea', 'Delete key')
  await page.getByText('There is no such key any more').waitFor()
  t.deepEqual(await keys(), ['coffee', 'milk'])
  if (!t.passed) return
  await buttonOf(page, 'Show the value of milk').click()
  await page.getByRole('rowheader', { name: 'milk' }).waitFor({ state: 'detached' })
  const error = 'No member has opened map "prices". a may have it, but did not respond'
  await page.route('**/api/delete-keys', route => route.fulfill({ status: 404, json: { error } }))
  await confirm(page, 'Delete coffee', 'Delete key')
  await page.getByText(error).waitFor()
  t.deepEqual(await keys(), ['coffee'])
})

inBrowser('the totals are unknown while no member responds', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  a.sessions.create()
  const { page, url, faults } = await open(t, browser, a)
  const totals = (): Promise<string[]> => page.locator('figure output').allTextContents()
  const report = (await (await fetch(`${url}api/report`)).json()) as { members: object[] }
  const members = report.members.map(one => ({ ...one, status: undefined, problem: 'did not respond', isSilent: true }))
  const json = { ...report, members, sessions: 0, writesPerSecond: 0, problems: ['a did not respond'] }
  for (const [response, text] of [
    [{ json }, 'a did not respond'],
    [{ status: 502, body: '' }, 'The dashboard gets no response'],
  ] as const) {
    await page.locator('#sessions', { hasText: /^1$/ }).waitFor()
    t.deepEqual(faults, [])
    await page.route('**/api/report', route => route.fulfill(response))
    await page.locator('#health').getByText(text).waitFor()
    t.deepEqual(await totals(), ['unknown', 'unknown'])
    await page.unrouteAll()
  }
})

inBrowser('the page shows that End waits, also far down a list on a phone', async (t, browser) => {
  const a = await loopbackGroup(t)('a')
  for (let n = 0; n < 10; n++) await a.users.login(a.sessions.create(), 'ann')
  const { page } = await open(t, browser, a, PHONE)
  const slow = Promise.withResolvers<void>()
  await page.route('**/api/end-session', route => slow.promise.then(() => route.continue()))
  await goTo(page, 'Sessions')
  await findUser(page, 'ann')
  await page.getByText('10 sessions').waitFor()
  await page
    .getByRole('button', { name: /^End session/ })
    .last()
    .click()
  await Promise.all([page.waitForRequest('**/api/end-session'), buttonOf(page, 'End session').click()])
  const waiting = page.getByRole('status').getByText('End session: waiting for the members')
  t.true(await waiting.isVisible())
  if (!t.passed) return
  const { y, height } = (await waiting.boundingBox())!
  t.true(y >= 0 && y + height <= PHONE.viewport.height)
  slow.resolve()
  await page.getByText('9 sessions').waitFor()
  t.false(await waiting.isVisible())
})
