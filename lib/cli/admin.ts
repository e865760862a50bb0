import { Buffer } from 'node:buffer'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import { type AdminPermission, adminHandler } from '../admin/index.js'
import { ListenError } from '../base/errors.js'
import type { Channel } from '../channel/channel.js'
import { wholeNumberOf } from './arguments.js'
import { type Call, type Command, ExitCode, type Values } from './command.js'
import { CONNECTION_FLAGS, connected } from './connection.js'
import { aborted } from './stopping.js'

const FLAGS = {
  ...CONNECTION_FLAGS,
  'http-port': { value: 'PORT', about: 'Port of the dashboard on 127.0.0.1. Default: any free one' },
  'read-only': { about: 'The dashboard shows no values of sessions, and has no actions' },
  keys: { about: 'The dashboard can also search keys, show their values and delete them' },
} as const

const HOST = '127.0.0.1'
const KEY_BYTES = 18

/** Serves the dashboard on this host. */
export const admin: Command = {
  name: 'admin',
  summary: 'Serves the dashboard of the group, for a browser on this host',
  about: [
    'It prints the address, and goes on until Ctrl-C. Whoever has the address can use the dashboard, so keep it to yourself. ' +
      'From another host: ssh -L 8000:127.0.0.1:PORT, and then the same address with localhost:8000.',
  ],
  flags: FLAGS,
  exitCodes: { [ExitCode.failed]: 'the port is taken', [ExitCode.nobody]: 'no member was found' },
  example: '--group shop --secret-file /etc/tribeline/secret',
  run: serveAdmin,
}

async function serveAdmin(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, runtime, stop } = call
  const port = wholeNumberOf('http-port', values['http-port'] ?? '0', 0, 65_535)
  // Other users of this host can reach the port, too, but not guess this path.
  const path = `/${Buffer.from(runtime.random.bytes(KEY_BYTES)).toString('base64url')}`
  const code = await connected(call, FLAGS, 'admin', async ({ channel }) => {
    const server = createServer(pageOf(channel, path, values)).listen(port, HOST)
    try {
      await once(server, 'listening')
    } catch (cause) {
      throw new ListenError(`Cannot listen on ${HOST}:${port} for --http-port`, cause)
    }
    terminal.print(`http://${HOST}:${(server.address() as { port: number }).port}${path}/`)
    terminal.warn('Open this address in a browser. Ctrl-C ends it')
    await aborted(stop)
    server.close()
    server.closeAllConnections()
    return ExitCode.done
  })
  return code === ExitCode.interrupted ? ExitCode.done : code
}

function pageOf(channel: Channel, path: string, values: Values<typeof FLAGS>): RequestListener {
  const permissions: AdminPermission[] = ['read']
  if (values.keys === true) permissions.push('keys')
  if (values['read-only'] !== true) permissions.push('attributes', 'act')
  const handle = adminHandler(channel, { path, authorize: () => permissions })
  return (req, res) => {
    if (isForThisHost(req)) return handle(req, res)
    res.writeHead(421, { 'content-type': 'text/plain' }).end('This page is only for localhost\n')
  }
}

/** Another web site can have its own name lead to 127.0.0.1, and so read this page. The browser still sends that name. */
function isForThisHost({ headers: { host = '' } }: IncomingMessage): boolean {
  return /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i.test(host)
}
