import { parseArgs } from 'node:util'
import type { NodeConfig } from './protocol.js'

/** The command line of the demo. */
export interface DemoOptions {
  readonly exit: boolean
  readonly json: boolean
  readonly freeze: boolean
  readonly restart: boolean
  readonly ack: 'none' | 'received' | 'applied'
  readonly manager: 'delta' | 'backup'
  /** How many session servers there are besides the three servers. */
  readonly servers: number
  /** The database that stores the sessions, in place of the servers. */
  readonly database: NodeConfig['database']
  readonly kills: number
  readonly sessions: number
}

/** The help text of the demo. */
export const usage = `npm run demo -- [--exit] [--json] [--ack none|received|applied] [--sessions N]
                    [--kills N | --freeze | --restart] [--manager delta|backup] [--servers N]
                    [--postgres URL | --redis URL]
  --exit      end after the summary; status 1 if anything acknowledged was lost
  --json      the summary as one last line of JSON
  --ack       what a write waits for: nothing, another node has it, another node has merged it (default applied)
  --kills     kill and restart a node this many times (default 1)
  --freeze    stop a node for 12 seconds (SIGSTOP) instead of killing it
  --restart   shut all servers down gracefully, one after the other, and start each again, instead of killing one
  --manager   which servers hold a session: all (delta, the default) or two of them (backup)
  --servers   so many session servers hold all sessions, and the servers in front of them none (2 to 8)
  --postgres  this PostgreSQL stores the sessions, in the table tribeline_demo
  --redis     this Redis stores them, under the prefix tribeline-demo:
  --sessions  clients, each with its own session (default 500, at most 5000)`

/** Reads the flags; throws with a sentence that says what is wrong. */
export function parseOptions(args: readonly string[]): DemoOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      exit: { type: 'boolean', default: false },
      json: { type: 'boolean', default: false },
      freeze: { type: 'boolean', default: false },
      restart: { type: 'boolean', default: false },
      manager: { type: 'string', default: 'delta' },
      servers: { type: 'string' },
      postgres: { type: 'string' },
      redis: { type: 'string' },
      ack: { type: 'string', default: 'applied' },
      kills: { type: 'string', default: '1' },
      sessions: { type: 'string', default: '500' },
    },
  })
  const { ack, manager } = values
  if (ack !== 'none' && ack !== 'received' && ack !== 'applied') {
    throw new Error(`--ack must be none, received or applied; got ${ack}`)
  }
  const servers = values.servers === undefined ? 0 : wholeNumber('servers', values.servers, 2, 8)
  if (manager !== 'delta' && manager !== 'backup') throw new Error(`--manager must be delta or backup; got ${manager}`)
  if (values.freeze && values.restart) throw new Error('Give --freeze or --restart, not both')
  if (values.freeze && process.platform === 'win32') throw new Error('--freeze needs SIGSTOP, which Windows lacks')
  const databases = (['postgres', 'redis'] as const).flatMap(kind =>
    values[kind] ? [{ kind, url: values[kind] }] : [],
  )
  if (databases.length + Number(servers > 0 || manager === 'backup') > 1)
    throw new Error('Give only one of --postgres, --redis and --manager backup or --servers')
  return {
    database: databases[0],
    exit: values.exit,
    json: values.json,
    freeze: values.freeze,
    restart: values.restart,
    ack,
    manager: servers > 0 ? 'backup' : manager,
    servers,
    kills: wholeNumber('kills', values.kills, 1, 100),
    sessions: wholeNumber('sessions', values.sessions, 1, 5_000),
  }
}

function wholeNumber(name: string, value: string, least: number, most: number): number {
  const number = Number(value)
  if (!Number.isInteger(number) || number < least || number > most) {
    throw new Error(`--${name} must be a whole number from ${least} to ${most}; got ${value}`)
  }
  return number
}
