import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { freePort } from '../../examples/demo/free-port.js'
import { NodeProcess } from '../../examples/tomcat/node-process.js'
import type { ServerProcess } from '../../examples/tomcat/server-process.js'
import { QUICK, TomcatProcess, TRIBES } from '../../examples/tomcat/tomcat-process.js'
import { until } from '../helpers/loopback-cluster.js'
import { Visitor } from './mixed-group.js'

const ADDRESSES = [21, 22, 23, 24].map(last => `127.0.0.${last}`)
const channel = `<Membership className="${TRIBES}.membership.cloud.CloudMembershipService" membershipProviderClassName="dns"/>`
const env = { DNS_MEMBERSHIP_SERVICE_NAME: 'shop' }
/** The name is in no real DNS. */
const resolver = `import dns from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
const { lookup } = dns.promises
const found = ${JSON.stringify(ADDRESSES)}.map(address => ({ address, family: 4 }))
dns.promises.lookup = async (name, ...rest) => name === 'shop' ? found : lookup(name, ...rest)
syncBuiltinESMExports()`

test('two Tomcats and two Node servers find each other by DNS, and survive a kill of each kind', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'dns-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const tribesPort = await freePort()
  const tomcat = (major: 9 | 10, at: number): Promise<TomcatProcess> => {
    const [address, hosts] = [ADDRESSES[at] as string, join(folder, `hosts${at}`)]
    writeFileSync(
      hosts,
      `127.0.0.1 localhost\n${address} ${hostname()}\n${ADDRESSES.map(one => `${one} shop\n`).join('')}`,
    )
    const javaOptions = [...QUICK, `-Djdk.net.hosts.file=${hosts}`]
    return TomcatProcess.prepare({ major, name: `java${major}`, channel, address, tribesPort, env, javaOptions })
  }
  const [java1, java2] = [await tomcat(9, 0), await tomcat(10, 1)]
  writeFileSync(join(folder, 'resolver.mjs'), resolver)
  const node = (at: number): Promise<NodeProcess> =>
    NodeProcess.prepare(`node${at}`, java1.serverXml, {
      tribesPort,
      env: { ...env, POD_IP: ADDRESSES[at], NODE_OPTIONS: `--import=${join(folder, 'resolver.mjs')}` },
    })
  const [node1, node2] = [await node(2), await node(3)]
  const all = [java1, java2, node1, node2]
  t.teardown(async () => {
    if (!t.passed) for (const { log } of all) t.log(log.replace(/^\tat .*\n/gm, ''))
    await Promise.all(all.map(server => server.stop()))
  })

  const ann = new Visitor()
  let visits = 0
  const visit = async (...servers: ServerProcess[]): Promise<void> => {
    for (const server of servers) {
      const { _user = '', visits: shown = '' } = await ann.java(server, '/count', server.prefix)
      t.deepEqual([_user.split(' ')[0], shown.split(' ').at(-1)], ['ann', String(++visits)], server.name)
    }
  }
  /** A Tomcat checks the addresses only every 5 s, and sends nothing to a new one before. */
  const startBeside = async (starting: TomcatProcess, running: TomcatProcess, address: unknown): Promise<void> => {
    const from = running.log.length
    await starting.start()
    await until(() => new RegExp(`Replication member added:\\S*//${address}:`).test(running.log.slice(from)))
  }
  await java1.start()
  await ann.java(java1, '/login')
  await Promise.all([node1.start(), node2.start()])
  await startBeside(java2, java1, ADDRESSES[1])
  await visit(...all, ...all)

  await Promise.all([java1.stop('SIGKILL'), node1.stop('SIGKILL')])
  await visit(java2, node2, java2)
  await node1.start()
  await visit(java2, node1, node2)
  await startBeside(java1, java2, ADDRESSES[0])
  await visit(...all, ...all)
})
