import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'ava'

// Unlike the other tests of the package, this one runs a member on real time.
test('from CommonJS a cluster starts, stores a session and leaves, and the process ends by itself', async t => {
  const code = `const { createCluster } = require('tribeline')
    const { clusterSession } = require('tribeline/http')
    const main = async () => {
      const cluster = await createCluster({
        membership: { service: 'static' },
        receiver: { address: '127.0.0.1', port: 0 },
      })
      const session = cluster.sessions.create()
      session.set('n', 1)
      await cluster.sessions.commit(session)
      process.stdout.write(typeof clusterSession + cluster.sessions.find(session.id).get('n'))
      await cluster.leave()
    }
    main()`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=commonjs', '--eval', code])
  t.is(stdout, 'function1')
})
