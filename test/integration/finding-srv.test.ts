import { createSocket } from 'node:dgram'
import dns from 'node:dns'
import { once } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import test from 'ava'
import { fasterRuntime } from '../helpers/faster-runtime.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'

const NAME = '_members._tcp.shop'
/** The flags of a DNS response. */
const NO_SUCH_NAME = 0x8183

function useServers(servers: readonly string[]): void {
  dns.setServers(servers)
  syncBuiltinESMExports()
}

test.serial('each warning about an SRV name that does not exist says that search domains do not apply', async t => {
  const server = createSocket('udp4').on('message', (query, { port, address }) => {
    query.writeUInt16BE(NO_SUCH_NAME, 2)
    server.send(query, port, address)
  })
  await once(server.bind(0, '127.0.0.1'), 'listening')
  const servers = dns.getServers()
  useServers([`127.0.0.1:${server.address().port}`])
  const warnings: string[] = []
  const note = ({ code, message }: Error & { code?: string }): void => {
    if (message.includes(NAME)) warnings.push(`${code}: ${message}`)
  }
  process.on('warning', note)
  t.teardown(() => {
    process.off('warning', note)
    useServers(servers)
    server.close()
  })

  const membership = { service: 'static', dns: NAME, awaitOwnAddress: true } as const
  await loopbackGroup(t)('a', { runtime: fasterRuntime(10), membership })
  await until(() => warnings.length >= 3)
  t.regex(warnings.join('\n'), /^TRIBELINE_WAITING.*\nTRIBELINE_ALONE.* in vain .*\nTRIBELINE_ALONE/)
  for (const warning of warnings) t.regex(warning, /ENOTFOUND; SRV lookups ignore search domains/)
})
