import { countOf } from '../admin/figures.js'
import { clearKeys, deleteKeys, type KeyChange } from '../admin/keys/key-admin.js'
import { KEYS_MAX, unitOf } from '../admin/keys/key-requests.js'
import { type Call, type Command, ExitCode, UsageError, type Values, withProgress } from './command.js'
import { connectedFor, givenName, NAME_FLAGS, noSuchKey } from './key-flags.js'
import { keyIn } from './key-text.js'
import { jsonOf, printable } from './terminal.js'

const CLEAR_FLAGS = {
  ...NAME_FLAGS,
  match: { value: 'GLOB', about: 'Only the keys that "keys NAME --match GLOB" lists' },
  yes: { about: 'Confirms that these keys are to be deleted' },
} as const
const DONE = 'all members that have the name have confirmed it, and it is on disk if persist applies'

/** Deletes keys on all members. */
export const deleteCommand: Command = {
  name: 'delete',
  summary: 'Deletes keys on all members: lifts a block, or drops a cache entry',
  about: ['If some of the keys do not exist, the others are still deleted.'],
  operands: ['NAME', 'KEY...'],
  flags: NAME_FLAGS,
  exitCodes: {
    [ExitCode.done]: DONE,
    [ExitCode.failed]: 'no such name or key, or it is not confirmed',
    [ExitCode.nobody]: 'no member was found',
  },
  example: 'login ann --group shop --secret-file /etc/tribeline/secret',
  run: deleteSome,
}

/** Deletes all keys of a name. */
export const clear: Command = {
  name: 'clear',
  summary: 'Deletes all keys of a name on all members: flushes a cache, or resets a rate limit',
  about: ['Without --match, it includes all Keyv namespaces and limiter prefixes that share the name.'],
  operands: ['NAME'],
  flags: CLEAR_FLAGS,
  exitCodes: {
    [ExitCode.done]: DONE,
    [ExitCode.failed]: 'no such name, or it is not confirmed',
    [ExitCode.nobody]: 'no member was found',
  },
  example: 'keyv --yes --group shop --secret-file /etc/tribeline/secret',
  run: deleteAll,
}

async function deleteSome(call: Call<Values<typeof NAME_FLAGS>>): Promise<ExitCode> {
  const [name = '', ...texts] = call.operands
  if (texts.length > KEYS_MAX) throw new UsageError(`"delete" takes at most ${KEYS_MAX} keys; got ${texts.length}`)
  return await connectedFor(call, NAME_FLAGS, 'delete', async ({ admin }) => {
    const remove = (keys: readonly string[]) => deleteKeys(admin, givenName(call), keys)
    let change = await remove(texts)
    // Those that do not exist as they are may be quoted.
    const quoted = change.absent.filter(text => keyIn(text) !== text)
    if (quoted.length > 0) {
      const next = await remove(quoted.map(keyIn))
      const problems = [...new Set([...change.problems, ...next.problems])]
      const absent = [...change.absent.filter(text => !quoted.includes(text)), ...next.absent]
      change = { ...next, deleted: change.deleted + next.deleted, confirmed: problems.length === 0, problems, absent }
    }
    const code = report(call, change, 'key')
    for (const key of change.absent) call.terminal.warn(noSuchKey(name, key))
    return change.absent.length > 0 ? ExitCode.failed : code
  })
}

async function deleteAll(call: Call<Values<typeof CLEAR_FLAGS>>): Promise<ExitCode> {
  const { match, yes } = call.values
  const which = match === undefined ? 'of the name' : 'that match'
  if (yes !== true) throw new UsageError(`"clear" deletes all keys ${which}. To confirm that, add --yes`)
  return await connectedFor(call, CLEAR_FLAGS, 'clear', async ({ admin }) => {
    const change = await withProgress(call, clearKeys(admin, givenName(call), match === undefined ? {} : { match }))
    return report(call, change, match === undefined ? unitOf(change.kind) : 'key')
  })
}

function report({ values, terminal }: Call<Values<typeof NAME_FLAGS>>, change: KeyChange, thing: string): ExitCode {
  const { name, deleted, confirmed, problems } = change
  terminal.print(values.json === true ? jsonOf(change) : `Deleted ${countOf(deleted, thing)} of ${name}`)
  for (const problem of problems) terminal.warn(printable(problem))
  return confirmed ? ExitCode.done : ExitCode.failed
}
