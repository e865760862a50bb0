import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'

const CAP_MIB = 512
/** `ulimit -d` also counts the addresses that V8 reserves for code. They take no memory. */
const CODE_RANGE_MIB = 512
const SERVER = fileURLToPath(new URL('../../helpers/crawled-server.js', import.meta.url))

function crawl(): Promise<{ stdout: string }> {
  const capped = `ulimit -c 0 && ulimit -d ${(CAP_MIB + CODE_RANGE_MIB) * 1_024} && exec "$@"`
  return promisify(execFile)(
    'sh',
    ['-c', capped, 'sh', process.execPath, SERVER, String(CAP_MIB * 1_048_576), '30000'],
    { timeout: 200_000 },
  )
}

test.serial('under a memory cap, a server with the default options outlives a crawler', async t => {
  const result = JSON.parse((await crawl()).stdout)
  t.log(result)
  t.like(result, { existing: 200, refusedBeforeWarning: 0 })
  t.deepEqual(result.warnings, ['TRIBELINE_NEARLY_FULL', 'TRIBELINE_SESSION_LIMIT'])
  t.true(result.refused >= 2_000 && result.sessions > 3_000 && result.peakMiB < CAP_MIB)
})

test.serial('small sessions use less than twice their limit, in and outside of the heap', async t => {
  const program = fileURLToPath(new URL('../../helpers/small-sessions.js', import.meta.url))
  const result = JSON.parse((await promisify(execFile)(process.execPath, ['--expose-gc', program])).stdout)
  t.log(result)
  t.true(result.sessions > 1_000 && result.times < 2)
})

const RULE = /four times the size of all sessions, plus (\d+) MiB/

for (const bytes of [300, 1_000, 4_000]) {
  test.serial(
    `a container that is sized by the README holds 100,000 sessions of ${bytes} B without a warning`,
    async t => {
      const plusMiB = Number(RULE.exec(readFileSync(new URL('../../../../README.md', import.meta.url), 'utf8'))?.[1])
      const containerMiB = Math.floor((4 * 100_000 * bytes) / 1_048_576) + plusMiB
      const program = fileURLToPath(new URL('../../helpers/sized-container.js', import.meta.url))
      // In a container, V8 allows the heap half of the memory.
      const args = [`--max-old-space-size=${containerMiB >> 1}`, program, ...[containerMiB, 100_000, bytes].map(String)]
      const { stdout, stderr } = await promisify(execFile)(process.execPath, args)
      t.log(`${stdout} of ${containerMiB} MiB`)
      t.notRegex(stderr, /TRIBELINE_/)
      t.true(Number(stdout) < containerMiB)
    },
  )
}

async function objectsWith(heapMiB: number, ...applicationMiB: [atStart: number, later: number]) {
  const program = fileURLToPath(new URL('../../helpers/written-sessions.js', import.meta.url))
  const args = [`--max-old-space-size=${heapMiB}`, program, ...applicationMiB.map(String)]
  return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout) as { written: number; later: number }
}

test.serial('written sessions fit beside an application that uses most of the heap', async t => {
  t.true((await objectsWith(256, 190, 0)).written < 5_000)
})

test.serial(
  'written sessions stay objects while the heap has room, and are packed when the application fills it',
  async t => {
    const { written, later } = await objectsWith(640, 0, 565)
    t.is(written, 9_000)
    t.true(later < 5_000, `${later} are objects`)
  },
)
