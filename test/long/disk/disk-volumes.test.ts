import { execFile, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import { temporaryFolder } from '../../helpers/temporary-folder.js'

const PROGRAM = fileURLToPath(new URL('../../helpers/busy-caches.js', import.meta.url))
const OWN_MOUNTS = ['--map-root-user', '--mount']
const SESSIONS_MIB = 20
const RULE = new RegExp(
  'twice the size of the sessions, three times the size of all maps, caches and counters, and (\\d+) MiB more\\..* ' +
    'at most (\\d+) MiB in a container of 1 GiB',
)

async function runOn(volumeMiB: number): Promise<unknown> {
  const script = `mount -t tmpfs -o size=${volumeMiB}m tmpfs "$2" && exec "$0" "$@"`
  const program = [process.execPath, PROGRAM, temporaryFolder(), '1024', `${SESSIONS_MIB}`]
  const { stdout } = await promisify(execFile)('unshare', [...OWN_MOUNTS, 'sh', '-c', script, ...program])
  return JSON.parse(stdout)
}

// A volume can only be mounted where the system allows namespaces.
if (spawnSync('unshare', [...OWN_MOUNTS, 'mount', '-t', 'tmpfs', 'tmpfs', tmpdir()]).status === 0) {
  test.serial('a volume that is sized by the production page stores the sessions and busy caches', async t => {
    const page = readFileSync(new URL('../../../../lib/docs/operations/production.md', import.meta.url), 'utf8')
    const [, moreMiB, cachesMiB] = RULE.exec(page)!.map(Number)
    const result = await runOn(2 * SESSIONS_MIB + 3 * cachesMiB! + moreMiB!)
    t.deepEqual(result, { lostSessions: 0, isOutdated: false, lostKeys: 0, warnings: ['TRIBELINE_EVICTING'] })
  })

  test.serial(
    'on a volume that is too small for the caches, no session is lost and no replaced value returns',
    async t => {
      t.like(await runOn(100), {
        lostSessions: 0,
        isOutdated: false,
        warnings: ['TRIBELINE_DISK', 'TRIBELINE_EVICTING'],
      })
    },
  )
}
