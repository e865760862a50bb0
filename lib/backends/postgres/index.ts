/** Everything that applications import from `tribeline/postgres`. */

export type { SessionHome } from '../../sessions/contract/session-backend.js'
export type { PostgresPool } from './pool.js'
export {
  type ConnectPgSimpleOptions,
  connectPgSimpleLayout,
  type FormerTable,
  type PostgresHomeOptions,
  postgresHome,
} from './postgres-home.js'
export { postgresSchema, type TableOptions } from './schema.js'
