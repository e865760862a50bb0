import { countOf, numberOf } from '../admin/figures.js'
import { clearKeys, deleteKeys, type KeyChange, type KeyDeletion, sumOf } from '../admin/keys/key-admin.js'
import { KEYS_MAX, NAME_LENGTH_MAX, unitOf } from '../admin/keys/key-requests.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'
import { ambiguityOf, connectedFor, givenName, NAME_FLAGS, noMatch, noSuchKey, skippedKeys } from './key-flags.js'
import { keysFromInput } from './key-input.js'
import { keyIn } from './key-text.js'
import { RemoteTask } from './remote-task.js'
import { jsonOf, printable } from './terminal.js'

/** So many absent keys of a pipe are named. */
const NAMED_MAX = 20
const DELETE_FLAGS = {
  ...NAME_FLAGS,
  stdin: { about: 'Reads the keys from stdin, one in each line, as "keys --list" prints them' },
} as const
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
  about: ['If some of the keys do not exist, or a name can mean several keys, the others are still deleted.'],
  operands: ['NAME', '[KEY...]'],
  flags: DELETE_FLAGS,
  exitCodes: {
    [ExitCode.done]: DONE,
    [ExitCode.failed]: 'no such name or key, a key is ambiguous, or it is not confirmed',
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

async function deleteSome(call: Call<Values<typeof DELETE_FLAGS>>): Promise<ExitCode> {
  const [, ...texts] = call.operands
  const { stdin = false } = call.values
  if (stdin === texts.length > 0)
    throw new UsageError(stdin ? '"delete" takes KEY... or --stdin, but not both' : '"delete" needs KEY... or --stdin')
  if (texts.length > KEYS_MAX)
    throw new UsageError(`"delete" takes at most ${KEYS_MAX} keys; got ${texts.length}. Use --stdin`)
  if (stdin) return await deletePiped(call)
  return await connectedFor(call, DELETE_FLAGS, 'delete', async ({ admin }) => {
    const remove = (keys: readonly string[]) => deleteKeys(admin, givenName(call), keys)
    const literal = await remove(texts)
    // Those that do not exist as they are may be quoted.
    const quoted = literal.absent.filter(text => keyIn(text) !== text)
    const absent = literal.absent.filter(text => !quoted.includes(text))
    const further = quoted.length > 0 ? [await remove(quoted.map(keyIn))] : []
    return reportDeletion(call, sumOf(literal, [{ ...literal, absent }, ...further]), Infinity)
  })
}

async function deletePiped(call: Call<Values<typeof DELETE_FLAGS>>): Promise<ExitCode> {
  const { terminal, stop } = call
  const keys = await keysFromInput(call)
  if (keys === undefined) return ExitCode.interrupted
  if (keys.length === 0) terminal.warn('The input has no keys')
  // A list shortens such keys, so they cannot be found.
  const absent = keys.filter(({ length }) => length > NAME_LENGTH_MAX)
  let sent = 0
  const progressed = (done: number): void => {
    stop.throwIfAborted()
    sent = Math.min(keys.length, done + KEYS_MAX)
    terminal.showProgress?.(`Deleting: ${numberOf(done)} of ${countOf(keys.length, 'key')}`)
  }
  const code = await connectedFor(call, DELETE_FLAGS, 'delete', async ({ admin }) => {
    const deletion = await deleteKeys(
      admin,
      givenName(call),
      keys.filter(({ length }) => length <= NAME_LENGTH_MAX),
      progressed,
    )
    return reportDeletion(call, { ...deletion, absent: [...deletion.absent, ...absent] }, NAMED_MAX)
  })
  if (code === ExitCode.interrupted) terminal.warn(`Interrupted. At most the first ${countOf(sent, 'key')} are deleted`)
  return code
}

function reportDeletion(call: Call<Values<typeof NAME_FLAGS>>, deletion: KeyDeletion, namedMax: number): ExitCode {
  const { name, absent, ambiguous = [] } = deletion
  const code = report(call, deletion, 'key')
  for (const key of absent.slice(0, namedMax)) call.terminal.warn(noSuchKey(name, key))
  if (absent.length > namedMax) call.terminal.warn(`${countOf(absent.length - namedMax, 'further key')} did not exist`)
  for (const one of ambiguous) call.terminal.warn(`Not deleted: ${ambiguityOf(name, one)}`)
  return absent.length + ambiguous.length > 0 ? ExitCode.failed : code
}

async function deleteAll(call: Call<Values<typeof CLEAR_FLAGS>>): Promise<ExitCode> {
  const { match, yes } = call.values
  const which = match === undefined ? 'of the name' : 'that match'
  if (yes !== true) throw new UsageError(`"clear" deletes all keys ${which}. To confirm that, add --yes`)
  const task = new RemoteTask(call)
  const code = await connectedFor(call, CLEAR_FLAGS, 'clear', async ({ admin }) => {
    const cleared = clearKeys(admin, givenName(call), match === undefined ? {} : { match }, task)
    const change = await task.watch(admin, cleared, done => `Deleted ${countOf(done, 'key')}`)
    if (match !== undefined && change.deleted === 0) call.terminal.warn(noMatch(change.name, match))
    if (change.skipped !== undefined) call.terminal.warn(skippedKeys(change.skipped))
    return report(call, change, match === undefined ? unitOf(change.kind) : 'key')
  })
  return task.ended(code, 'to delete the keys')
}

function report({ values, terminal }: Call<Values<typeof NAME_FLAGS>>, change: KeyChange, thing: string): ExitCode {
  const { name, deleted, confirmed, problems } = change
  terminal.print(values.json === true ? jsonOf(change) : `Deleted ${countOf(deleted, thing)} of ${name}`)
  for (const problem of problems) terminal.warn(printable(problem))
  return confirmed ? ExitCode.done : ExitCode.failed
}
