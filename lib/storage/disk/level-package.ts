import type { Buffer } from 'node:buffer'
import type { ClassicLevel, OpenOptions } from 'classic-level'
import { TribelineError } from '../../base/errors.js'
import { kindOf } from './files/file-errors.js'

/** Hidden from bundlers: the root entry point leads here, and applications without `persist` do not have the package. */
const PACKAGE = ['classic', 'level'].join('-')

/** The package has native code, so it must be shipped beside a bundle. Next.js does that only for the imports that it sees. */
const IN_BUNDLES =
  '. A bundle cannot contain it, so install it in the folder in which the bundle is deployed. With Next.js, instead add ' +
  "import 'classic-level' to the file that creates the cluster, and serverExternalPackages: ['classic-level'] to next.config.js"

const NO_ADDONS =
  'Sessions on disk need classic-level, which is a native addon. With --permission, add --allow-addons. Do not use --no-addons'

let loaded: typeof ClassicLevel | undefined

/** Uses the class that the caller has imported. @throws {TribelineError} with the code `MISSING_PACKAGE` if it is too old */
export function useLevel(Level: typeof ClassicLevel): typeof ClassicLevel {
  if (typeof Level.prototype.getSync !== 'function') throw missing('version 2 or earlier is installed')
  return (loaded = Level)
}

/** The class of classic-level. @throws {TribelineError} with the code `MISSING_PACKAGE` */
export async function loadLevel(): Promise<typeof ClassicLevel> {
  if (loaded !== undefined) return loaded
  const found = await import(/* webpackIgnore: true */ /* @vite-ignore */ PACKAGE).catch(cause => {
    if (cause?.code === 'ERR_DLOPEN_DISABLED') throw new TribelineError('MISSING_PACKAGE', NO_ADDONS, { cause })
    if (kindOf(cause) === 'denied') throw unreadable(cause)
    throw missing('it cannot be loaded', IN_BUNDLES, cause)
  })
  return useLevel(found.ClassicLevel)
}

/** Opens a database. If that fails, it frees the native memory, which classic-level 3.0 does only for a database that was open. */
export async function openLevel(level: ClassicLevel<string, Buffer>, options: OpenOptions = {}): Promise<void> {
  try {
    await level.open(options)
  } catch (error) {
    await (level as { _close?(): Promise<void> })._close?.().catch(() => {})
    throw error
  }
}

/** Only the errors of --permission have a `resource`. */
function unreadable(cause: NodeJS.ErrnoException & { readonly resource?: string }): TribelineError {
  const { resource, path = 'its files' } = cause
  const remedy = resource
    ? 'With --permission, add --allow-fs-read for node_modules, and on Linux for /etc/alpine-release'
    : "Give this process's user access to node_modules"
  const message = `Sessions on disk need classic-level, but this process may not read ${resource || path}. ${remedy}`
  return new TribelineError('MISSING_PACKAGE', message, { cause })
}

function missing(why: string, more = '', cause?: unknown): TribelineError {
  const message = `Sessions on disk need classic-level 3 or later, but ${why}: npm install classic-level@3${more}`
  return new TribelineError('MISSING_PACKAGE', message, { cause })
}
