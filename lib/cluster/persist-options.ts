import { InvalidOptionError } from '../base/errors.js'
import { type RulesOf, resolve, text } from '../base/options.js'
import { DISK_RULES, type DiskStorageOptions } from '../storage/disk/disk-rules.js'
import type { SessionsOptions } from './sessions-options.js'

/** The option `persist` as an object. The intervals and limits are those of `diskStorage`. Give all processes of a host the same ones. */
export interface PersistOptions
  extends Pick<DiskStorageOptions, 'syncMs' | 'awaitMembersMs' | 'startupClearAfterMs' | 'removeAfterMs' | 'maxBytes'> {
  /** The folder, which the processes of a host share. Undefined or empty: as without the option `persist`. */
  readonly path: string | undefined
}

type Resolved = Required<Pick<DiskStorageOptions, keyof PersistOptions>>

const { syncMs, awaitMembersMs, startupClearAfterMs, removeAfterMs, maxBytes } = DISK_RULES
const RULES: RulesOf<Resolved> = {
  path: text('', /^/, 'the name of a folder'),
  ...{ syncMs, awaitMembersMs, startupClearAfterMs, removeAfterMs, maxBytes },
}
const PASSIVATION = ['passivateAfterMs', 'memoryMaxBytes', 'passivationRatio'] as const
const OWN_FOLDERS = 'give each member its own folder with sessions.storage instead'

/** Checks `persist`, and returns its folder and its other options. Undefined: it names no folder. Throws an InvalidOptionError. */
export function resolvePersist(
  persist: string | false | PersistOptions | undefined,
  sessions: SessionsOptions | undefined,
  isStandalone: boolean,
): { persist: string; persistLimits: Omit<PersistOptions, 'path'> } | undefined {
  if (persist === false) return undefined
  const refuse = (expected: string): never => {
    throw new InvalidOptionError('persist', expected, persist)
  }
  const given = persist === undefined || typeof persist === 'string' ? { path: persist } : persist
  // A URL or a promise would pass as an object without a path.
  if (Object.prototype.toString.call(given) !== '[object Object]') refuse('the name of a folder, { path, … } or false')
  const name = PASSIVATION.find(one => one in given)
  if (name !== undefined) {
    const expected = `left out, because only the process with the folder's lock could passivate sessions: ${OWN_FOLDERS}`
    throw new InvalidOptionError(`persist.${name}`, expected, Reflect.get(given, name))
  }
  const { path, ...persistLimits } = resolve<Resolved>(RULES, given, 'persist.')
  if (path === '') return undefined
  if (sessions?.home !== undefined) refuse('left out with sessions.home, which stores the sessions')
  if (sessions?.storage !== undefined) refuse('left out with sessions.storage: remove one of the two')
  // One process writes for its host, so it must have all sessions.
  if (sessions?.manager === 'backup') refuse(`left out with sessions.manager 'backup': ${OWN_FOLDERS}`)
  if (sessions?.ack === 'stored' && !isStandalone) refuse(`left out with sessions.ack 'stored': ${OWN_FOLDERS}`)
  return { persist: path, persistLimits }
}
