/** Everything that applications import from `tribeline/postgres`. */

export {
  type ConnectPgSimpleOptions,
  connectPgSimpleLayout,
  type FormerTable,
  type PostgresHomeOptions,
  postgresHome,
} from './postgres-home.js'
export { postgresSchema, type TableOptions } from './schema.js'
