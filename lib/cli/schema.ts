import { postgresSchema } from '../backends/postgres/schema.js'
import { InvalidOptionError } from '../base/errors.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'

const FLAGS = {
  schema: { value: 'NAME', about: 'The option schema of postgresHome. Default: public' },
  table: { value: 'NAME', about: 'The option table of postgresHome. Default: tribeline_sessions' },
} as const

/** The command `schema`. */
export const schema: Command = {
  name: 'schema',
  summary: 'Print the SQL that creates the tables for sessions in PostgreSQL',
  about: [
    'A server creates the tables at its first start. If its role may not do that, give this SQL to your migration tool.',
  ],
  flags: FLAGS,
  exitCodes: {},
  example: '--schema shop > sessions.sql',
  async run({ values, terminal }: Call<Values<typeof FLAGS>>) {
    try {
      terminal.print(postgresSchema(values).trimEnd())
      return ExitCode.done
    } catch (error) {
      throw error instanceof InvalidOptionError ? new UsageError(error.message.replace('Option ', '--')) : error
    }
  },
}
