import { postgresSchema } from '../integrations/postgres/schema.js'
import { explained } from './cluster-flags.js'
import { type Call, type Command, ExitCode, type Values } from './command.js'

const FLAGS = {
  schema: { value: 'NAME', about: 'The option schema of postgresHome. Default: follows search_path', sets: 'schema' },
  table: { value: 'NAME', about: 'The option table of postgresHome. Default: tribeline_sessions', sets: 'table' },
} as const

/** The command `schema`. */
export const schema: Command = {
  name: 'schema',
  summary: 'Print the SQL that creates the tables for sessions in PostgreSQL',
  about: [
    'A member creates the tables at its first start. If its role may not do that, give this SQL to your migration tool.',
  ],
  flags: FLAGS,
  exitCodes: {},
  example: '--schema shop > sessions.sql',
  async run({ values, terminal }: Call<Values<typeof FLAGS>>) {
    terminal.print((await explained(FLAGS, () => postgresSchema(values))).trimEnd())
    return ExitCode.done
  },
}
