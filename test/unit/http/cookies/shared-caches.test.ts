import test from 'ava'
import { keepPrivate } from '../../../../lib/http/cookies/shared-caches.js'

const LEFT_OUT = undefined
const SOON = new Date(Date.now() + 86_400_000).toUTCString()

/** The headers; `Cache-Control` if the cookie is needed; and if it is a renewal. */
const TABLE: readonly (readonly [Record<string, string>, string, string | undefined])[] = [
  [{}, 'private', 'private'],
  [{ 'cache-control': 'no-cache' }, 'private, no-cache', 'private, no-cache'],
  [
    { 'cache-control': 'max-age=0, must-revalidate' },
    'private, max-age=0, must-revalidate',
    'private, max-age=0, must-revalidate',
  ],
  [{ 'cache-control': 'no-store' }, 'no-store', 'no-store'],
  [{ 'cache-control': 'Private,max-age=60' }, 'Private,max-age=60', 'Private,max-age=60'],
  [{ 'cache-control': 'max-age=60' }, 'private, max-age=60', LEFT_OUT],
  [{ 'cache-control': 'PUBLIC, max-age=0' }, 'private, max-age=0', LEFT_OUT],
  [{ 'cache-control': 's-maxage=31536000' }, 'private', LEFT_OUT],
  [{ 'cache-control': 'private="a, private", max-age=5' }, 'private, max-age=5', LEFT_OUT],
  [{ expires: SOON }, 'private', LEFT_OUT],
  [{ 'cache-control': 'private', 'cdn-cache-control': 'max-age=60' }, 'private', LEFT_OUT],
  [{ 'cache-control': 'no-store', 'surrogate-control': 'max-age=60' }, 'no-store', LEFT_OUT],
  [{ expires: '0' }, 'private', 'private'],
  [{ 'x-accel-expires': '60' }, 'private', LEFT_OUT],
]

for (const [given, ifNeeded, ifRenewal] of TABLE) {
  test(`a session cookie beside ${JSON.stringify(given).replace(SOON, 'tomorrow')}`, t => {
    for (const [isRenewal, expected] of [
      [false, ifNeeded],
      [true, ifRenewal],
    ] as const) {
      const headers = new Headers([...Object.entries(given), ['set-cookie', 'sid=1'], ['set-cookie', 'other=2']])
      keepPrivate(headers, { has: cookie => cookie === 'sid=1', isRenewal, isOutdated: () => false })
      const stays = { ...(given.expires && { expires: given.expires }), 'cache-control': expected }
      t.deepEqual(headers.getSetCookie(), expected === LEFT_OUT ? ['other=2'] : ['sid=1', 'other=2'])
      headers.delete('set-cookie')
      t.deepEqual(Object.fromEntries(headers), expected === LEFT_OUT ? given : stays)
    }
  })
}
