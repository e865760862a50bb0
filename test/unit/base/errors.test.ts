import { inspect } from 'node:util'
import test from 'ava'
import { readyResponse } from '../../../lib/http/fetch.js'
import { createCluster, readSecrets } from '../../../lib/index.js'

const URLS = [
  'redis://:hunter2@127.0.0.1:1',
  'postgres://shop:hunter2/#?@" \nhunter2@127.0.0.1/shop',
  `redis://shop:hunter2${'x'.repeat(100)}@127.0.0.1`,
  'redis://shop:hunter2,hunter2 hunter2@127.0.0.1:1',
  'postgres://127.0.0.1/shop?password=hunter2',
]
const PLACES: Record<string, (url: string) => object> = {
  'sessions.home': url => ({ sessions: { home: url } }),
  'an object': url => ({ sessions: { home: { url } } }),
  'a list': url => ({ membership: { service: 'static', members: [url] } }),
  'a list in a string': url => ({ membership: { service: 'static', members: url } }),
  'an address': url => ({ receiver: { address: url } }),
  'the name of an option': url => ({ [url]: true }),
  'the name of a file': url => ({ secret: readSecrets({ file: url }) }),
  'the name of a certificate': url => ({ tls: { cert: url, key: url, ca: url } }),
}

for (const [place, optionsWith] of Object.entries(PLACES)) {
  test.serial(`neither the error, the log nor the readiness check shows the password of a URL as ${place}`, async t => {
    const shown: unknown[] = []
    const note = (warning: Error): void => void shown.push(warning)
    process.on('warning', note)
    t.teardown(() => void process.off('warning', note))
    for (const url of URLS) {
      const receiver = { address: '127.0.0.1', port: 0 }
      const start = async () =>
        await createCluster({ receiver, membership: { service: 'static' }, ...optionsWith(url) })
      shown.push(await t.throwsAsync(start, { code: 'INVALID_OPTION' }), await (await readyResponse(start)).text())
    }
    t.notRegex(inspect(shown, { showHidden: true, depth: null }), /hunter2/)
  })
}

test.serial('the readiness check names a refused option without its value, which the error quotes', async t => {
  const cluster = createCluster({ mode: 'standalone', sessions: { home: 'a private value' as never } })
  await t.throwsAsync(cluster, { message: /got "a private value"/ })
  const { remedy } = (await (await readyResponse(cluster)).json()) as { remedy: string }
  t.regex(remedy, /sessions\.home/)
  t.notRegex(remedy, /private/)
})
