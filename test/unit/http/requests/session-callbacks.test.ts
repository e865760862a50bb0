import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'ava'

const lib = new URL('../../../../lib/', import.meta.url)
const helpers = new URL('../../../helpers/', import.meta.url)

/** Runs a program in which `all` has each method of the session API that takes a callback, and `print` shows its results. */
async function run(body: string): Promise<string[]> {
  const code = `
    import { createServer } from 'node:http'
    import { setTimeout as delay } from 'node:timers/promises'
    const { clusterSession } = await import('${lib}http/index.js')
    const { default: dropIn } = await import('${lib}http/express-session.js')
    const { TribelineStore } = await import('${lib}http/express.js')
    const { FastifySessionStore } = await import('${lib}http/fastify.js')
    const { oneManager } = await import('${helpers}session-managers.js')
    const cluster = oneManager()
    const requestOf = handle => new Promise(resolve => {
      const server = createServer((req, res) => handle(req, res, () => resolve(req)))
      server.listen(0, '127.0.0.1', () => fetch('http://127.0.0.1:' + server.address().port))
    })
    const [own, replaced] = await Promise.all([clusterSession, dropIn].map(make => requestOf(make({ cluster, secret: 'x' }))))
    const methods = (name, object, names, ...args) =>
      names.split(' ').map(method => [name + '.' + method, callback => object()[method](...args, callback)])
    const ofStore = (name, store) => [
      ...methods(name, () => store, store.touch ? 'set touch' : 'set', 'id', { cookie: {} }),
      ...methods(name, () => store, 'get destroy', 'id'),
      ...(store.all ? methods(name, () => store, 'all ids length clear') : []),
    ]
    const all = [
      ...methods('own', () => own.session, 'save touch reload regenerate destroy'),
      ...methods('drop-in', () => replaced.session, 'save reload regenerate destroy'),
      ...ofStore('sessionStore', replaced.sessionStore),
      ...ofStore('TribelineStore', new TribelineStore({ cluster })),
      ...ofStore('FastifySessionStore', new FastifySessionStore({ cluster })),
    ]
    const print = line => process.stdout.write(line + '\\n')
    ${body}
    print(all.length)
    process.exit()`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', code])
  return stdout.trim().split('\n')
}

test('a callback that throws is called again with its error, as by connect-redis, and causes a warning', async t => {
  const lines = await run(`
    process.once('warning', ({ code, message }) => print(code + ' ' + message.includes('Error: own.save')))
    for (const [name, call] of all) {
      const error = await new Promise(resolve => call(error => { if (error) resolve(error); else throw new Error(name) }))
      if (error.message !== name) print(name + ' got ' + error)
      await delay(0)
    }`)
  t.deepEqual(lines, ['TRIBELINE_CALLBACK_FAILED true', '28'])
})

test('if it throws again, the caller gets the exception, or else it is an unhandled rejection', async t => {
  const lines = await run(`
    for (const [name, call] of all) {
      let calls = 0
      const error = await new Promise(resolve => {
        process.removeAllListeners('unhandledRejection').on('unhandledRejection', resolve)
        call(() => { calls++; throw new Error(name) })
      }).catch(error => error)
      if (error.message !== name || calls !== 2) print(name + ' got ' + error + ' after ' + calls + ' calls')
    }`)
  t.deepEqual(lines, ['28'])
})
