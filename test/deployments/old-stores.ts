import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import session from 'express-session'
import type { MigrateOptions } from '../../lib/http/stores/migrate/options.js'
import { until } from '../helpers/loopback-cluster.js'

/** A real store and its server, on the default port. */
interface OldStore {
  readonly port: number
  /** Runs the server with its data in `$0`. */
  readonly command: string
  open(): Promise<{ store: session.Store; ids?: MigrateOptions['ids'] }>
}

/** The stores that are no development dependencies are installed in the folder `STORE_PACKAGES`. */
const load = createRequire(resolve(process.env.STORE_PACKAGES ?? '.', 'package.json'))
const REDIS = { port: 6379, command: 'exec redis-server --bind 127.0.0.1 --save "" --dir "$0"' }

export const OLD_STORES: Record<string, OldStore> = {
  'connect-redis': {
    ...REDIS,
    async open() {
      const [{ RedisStore }, { createClient }] = [await import('connect-redis'), await import('redis')]
      return { store: new RedisStore({ client: await createClient({ url: 'redis://127.0.0.1' }).connect() }) }
    },
  },
  // Needs connect-redis@7 and ioredis.
  'key-prefix': {
    ...REDIS,
    async open() {
      const client = new (load('ioredis'))({ host: '127.0.0.1', keyPrefix: 'shop:' })
      async function* ids(): AsyncIterable<string> {
        for await (const keys of client.scanStream({ match: 'shop:sess:*' }))
          for (const key of keys) yield key.slice('shop:sess:'.length)
      }
      return { store: new (load('connect-redis').default)({ client }), ids }
    },
  },
  'connect-mongo': {
    port: 27_017,
    command: 'exec mongod --bind_ip 127.0.0.1 --nounixsocket --dbpath "$0"',
    async open() {
      const client = await load('mongodb').MongoClient.connect('mongodb://127.0.0.1/shop')
      const ids = () =>
        client
          .db()
          .collection('sessions')
          .find({}, { projection: { _id: 1 } })
          .map(({ _id }: { _id: string }) => _id)
      return { store: load('connect-mongo').MongoStore.create({ client }), ids }
    },
  },
  'express-mysql-session': {
    port: 3306,
    command: `mariadb-install-db --no-defaults --datadir="$0" &&
      exec mariadbd --no-defaults --user="$(id -un)" --datadir="$0" --socket="$0/socket" --bind-address=127.0.0.1 --skip-grant-tables`,
    async open() {
      const store = new (load('express-mysql-session')(session))({ host: '127.0.0.1', user: 'root', database: 'test' })
      await store.onReady()
      return { store }
    },
  },
}

/** Starts the server of a store. The result stops it. */
export async function startServer({ port, command }: OldStore): Promise<() => Promise<void>> {
  const folder = mkdtempSync(join(tmpdir(), 'tribeline-'))
  const server = spawn('sh', ['-c', command, folder], { stdio: 'ignore' })
  process.once('exit', () => server.kill('SIGKILL'))
  const isListening = async (): Promise<boolean> => {
    const socket = connect(port, '127.0.0.1')
    return await once(socket, 'connect').then(
      () => Boolean(socket.destroy()),
      () => false,
    )
  }
  await until(isListening, 120_000)
  return async () => {
    server.kill('SIGKILL')
    await once(server, 'exit')
    rmSync(folder, { recursive: true })
  }
}
