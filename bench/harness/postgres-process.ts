import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import pg from 'pg'
import { freePort } from '../../examples/demo/free-port.js'

const DEBIAN = '/usr/lib/postgresql'
const READY_WITHIN_MS = 30_000
/** PostgreSQL and PgBouncer refuse to run as root. */
const USER = process.getuid?.() === 0 ? { uid: idOfNobody('-u'), gid: idOfNobody('-g') } : undefined
/** Runs the rest of its arguments with a file system of 4 MB in the folder `small`. */
const WITH_SMALL_DISK = [
  ...['unshare', '--map-root-user', '--mount', 'sh', '-ec'],
  'mount -t tmpfs -o size=4m none small; exec unshare --map-user=1000 "$@"',
  '-',
]

/** How a server is started. */
interface PostgresOptions {
  /** Lines for postgresql.conf. */
  readonly settings?: readonly string[]
  /** The server is a standby of this one. */
  readonly primary?: PostgresProcess
  /** Whether the folder `small` is a small disk, for a tablespace. */
  readonly hasSmallDisk?: boolean
}

/** A PostgreSQL of our own on a free port of 127.0.0.1. The role `postgres` needs no password, and all others need theirs. */
export class PostgresProcess {
  readonly port: number
  /** The temporary folder of root may be closed to others. */
  readonly folder: string = mkdtempSync(path.join(USER ? '/tmp' : tmpdir(), 'tribeline-postgres-'))
  readonly #options: PostgresOptions
  readonly #bouncers: ChildProcess[] = []
  #child: ChildProcess | undefined

  private constructor(port: number, options: PostgresOptions) {
    this.port = port
    this.#options = options
    process.once('exit', this.#kill)
  }

  /** Whether the programs of the server are installed. */
  static get isInstalled(): boolean {
    return existsSync(programOf('initdb'))
  }

  static async start(options: PostgresOptions = {}): Promise<PostgresProcess> {
    const server = new PostgresProcess(await freePort(), options)
    const { primary, settings = [] } = options
    mkdirSync(path.join(server.folder, 'small'))
    if (USER) chownSync(server.folder, USER.uid, USER.gid)
    const [program, ...flags] = primary
      ? ['pg_basebackup', '-h', '127.0.0.1', '-p', String(primary.port), '-R', '--checkpoint=fast']
      : ['initdb', '--encoding=UTF8', '--locale=C']
    const all = [...flags, '-U', 'postgres', '--no-sync', '-D', 'data']
    await promisify(execFile)(programOf(program as string), all, { ...USER, cwd: server.folder })
    const own = [`port = ${server.port}`, "listen_addresses = '127.0.0.1'", "unix_socket_directories = ''"]
    server.write('data/postgresql.conf', [...own, ...settings].join('\n'))
    const rules = ['all postgres 127.0.0.1/32 trust', 'replication all 127.0.0.1/32 trust', 'all all 127.0.0.1/32 md5']
    server.write('data/pg_hba.conf', rules.map(rule => `host ${rule}\n`).join(''))
    await server.restart()
    return server
  }

  /** The settings of a client. */
  get config(): pg.PoolConfig {
    return { host: '127.0.0.1', port: this.port, user: 'postgres', database: 'postgres' }
  }

  /** Writes a file that only the server may read, and returns its path. */
  write(name: string, content: string | Buffer): string {
    const file = path.join(this.folder, name)
    writeFileSync(file, content, { mode: 0o600 })
    if (USER) chownSync(file, USER.uid, USER.gid)
    return file
  }

  /** Runs SQL as the superuser, over a new connection. */
  async sql(text: string, values?: unknown[]): Promise<Record<string, unknown>[]> {
    return await queryAt(this.config, text, values)
  }

  /** Runs a client program, such as pg_dump, as the superuser. */
  async run(program: string, ...flags: string[]): Promise<void> {
    await promisify(execFile)(programOf(program), [
      '-h',
      '127.0.0.1',
      '-p',
      String(this.port),
      '-U',
      'postgres',
      ...flags,
    ])
  }

  /** Starts a PgBouncer in transaction mode in front of this server. Returns its port. */
  async bouncer(): Promise<number> {
    const port = await freePort()
    const lines = [
      `[databases]\n* = host=127.0.0.1 port=${this.port} user=postgres`,
      `[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir =\nauth_type = any\nadmin_users = postgres`,
      'pool_mode = transaction\ndefault_pool_size = 3\nserver_round_robin = 1\nserver_login_retry = 1',
    ]
    const env = { PATH: `${process.env.PATH}:/usr/sbin` }
    const child = spawn('pgbouncer', [this.write(`${port}.ini`, lines.join('\n'))], { ...USER, env, stdio: 'ignore' })
    this.#bouncers.push(child)
    await responds({ ...this.config, port }, child, () => '')
    return port
  }

  /** Ends all processes of the server at once, without a checkpoint. */
  async crash(): Promise<void> {
    const child = this.#child
    if (child?.exitCode !== null || child.signalCode !== null) return
    child.kill('SIGQUIT')
    await once(child, 'exit')
  }

  async restart(): Promise<void> {
    const [program = '', ...flags] = [...(this.#options.hasSmallDisk ? WITH_SMALL_DISK : []), programOf('postgres')]
    const child = spawn(program, [...flags, '-D', 'data'], {
      ...USER,
      cwd: this.folder,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.#child = child
    let said = ''
    child.stderr.on('data', chunk => (said = String(chunk)))
    await responds(this.config, child, () => said)
  }

  /** CPU that all its processes have used so far, in milliseconds. */
  async cpuMs(): Promise<number> {
    let ticks = 0
    for (const pid of readdirSync('/proc').filter(name => /^\d+$/.test(name))) {
      try {
        const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/.*\) /s, '').split(' ').map(Number)
        if ([Number(pid), fields[1]].includes(this.#child?.pid)) ticks += fields.slice(11, 15).reduce((a, b) => a + b)
      } catch {
        // The process has ended meanwhile.
      }
    }
    return ticks * 10
  }

  /** Ends it, and removes its files. */
  async stop(): Promise<void> {
    process.off('exit', this.#kill)
    await this.crash()
    this.#kill()
  }

  readonly #kill = (): void => {
    for (const child of this.#bouncers) child.kill('SIGKILL')
    this.#child?.kill('SIGQUIT')
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

async function queryAt(config: pg.ClientConfig, text: string, values?: unknown[]): Promise<Record<string, unknown>[]> {
  const client = new pg.Client(config).on('error', () => {})
  try {
    await client.connect()
    return (await client.query(text, values)).rows
  } finally {
    await client.end()
  }
}

async function responds(config: pg.ClientConfig, child: ChildProcess, said: () => string): Promise<void> {
  await once(child, 'spawn')
  const until = performance.now() + READY_WITHIN_MS
  while (!(await queryAt(config, 'SELECT').catch(() => false))) {
    if (child.exitCode !== null || performance.now() > until)
      throw new Error(`${child.spawnfile} does not start: ${said()}`)
    await delay(30)
  }
}

/** Debian keeps the programs of the server out of the path. */
function programOf(name: string): string {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).map(version => `${DEBIAN}/${version}/bin`) : []
  const folders = [...(process.env.PATH ?? '').split(':'), ...versions.reverse()]
  const initdb = folders.map(folder => path.join(folder, 'initdb')).find(existsSync)
  return path.join(initdb === undefined ? DEBIAN : path.dirname(realpathSync(initdb)), name)
}

function idOfNobody(flag: string): number {
  return Number(execFileSync('id', [flag, 'nobody']))
}
