import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'ava'

const lib = new URL('../../../../../lib/', import.meta.url)
const helpers = new URL('../../../../helpers/', import.meta.url)

test('what a callback throws is an uncaught exception and no unhandled rejection, and it is called once', async t => {
  const code = `
    import { createServer } from 'node:http'
    const { clusterSession } = await import('${lib}web/http/index.js')
    const { oneManager } = await import('${helpers}session-managers.js')
    const handle = clusterSession({ cluster: oneManager(), secret: 'x' })
    const told = []
    process.on('uncaughtException', (error, origin) => told.push(error.message + ' ' + origin))
    const server = createServer((req, res) => handle(req, res, () => {
      const { session } = req
      for (const name of ['touch', 'save', 'reload', 'regenerate', 'destroy']) {
        session[name](() => { throw new Error(name) })
      }
      setTimeout(() => res.end(), 50)
    }))
    server.listen(0, '127.0.0.1', async () => {
      await (await fetch('http://127.0.0.1:' + server.address().port)).text()
      console.log(told.sort().join())
      process.exit()
    })`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', code])
  const names = ['destroy', 'regenerate', 'reload', 'save', 'touch']
  t.is(stdout.trim(), names.map(name => `${name} uncaughtException`).join())
})
