import { randomUUID } from 'node:crypto'
import { Test } from '@nestjs/testing'
import { createCluster } from 'tribeline'
import { clusterSession } from 'tribeline/http'
import { AppModule } from './app.module'

test('a user stays logged in', async () => {
  // This member looks for no others, so the test joins no running group.
  const cluster = await createCluster({
    secret: randomUUID(),
    membership: { service: 'static', members: [] },
    receiver: { address: '127.0.0.1', port: 0 },
  })
  const testing = await Test.createTestingModule({ imports: [AppModule] }).compile()
  const app = testing.createNestApplication().use(clusterSession({ cluster }))
  try {
    await app.listen(0, '127.0.0.1')
    const url = await app.getUrl()
    const cookies = (await fetch(`${url}/login/ann`, { method: 'POST' })).headers.getSetCookie()
    const response = await fetch(url, { headers: { cookie: cookies.map(one => one.split(';')[0]).join('; ') } })
    expect(await response.json()).toEqual({ hello: 'ann' })
  } finally {
    await app.close()
    await cluster.leave()
  }
}, 60_000)
