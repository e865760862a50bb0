import { readFileSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { buildOld } from '../../test/rolling/old-build.js'
import { LAST_RELEASE } from '../../test/rolling/releases.js'

const ENTRY_POINTS = ['.', './keyv', './rate-limit', './rate-limiter-flexible']

/** The public exports of one build. */
export type Library = typeof import('../../lib/index.js') &
  typeof import('../../lib/integrations/keyv/keyv.js') &
  typeof import('../../lib/integrations/limiters/rate-limit.js') &
  typeof import('../../lib/integrations/limiters/rate-limiter-flexible.js')

/** Loads the build in a folder `dist`, by default this one. */
export async function loadBuild(dist: string = fileURLToPath(new URL('../..', import.meta.url))): Promise<Library> {
  const { exports } = JSON.parse(readFileSync(`${dist}/../package.json`, 'utf8'))
  const fileOf = (name: string): string => `${dist}/../${exports[name].types.replace(/\.d\.ts$/, '.js')}`
  const modules = await Promise.all(ENTRY_POINTS.map(name => import(pathToFileURL(fileOf(name)).href)))
  return Object.assign({}, ...modules)
}

/** Compiles and loads the releases to compare with, by version. @throws {NoHistoryError} if a commit is missing */
export async function loadReleases(): Promise<Map<string, Library>> {
  return new Map([[LAST_RELEASE.version, await loadBuild(await buildOld(LAST_RELEASE.commit))]])
}
