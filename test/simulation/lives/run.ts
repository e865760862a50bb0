/** Members come and go: `npm run lives -- [LIVES] [--set-up NAME] [--seed N]`. Fails if a promise breaks, or a cost keeps growing. */
import { parseArgs } from 'node:util'
import { SEED } from '../../helpers/seed.js'
import { SET_UPS } from './fleet.js'
import { GROWTH_LIVES_MIN, growthOf, runLives } from './lives.js'

const { values, positionals } = parseArgs({
  options: { 'set-up': { type: 'string' }, seed: { type: 'string', default: String(SEED) } },
  allowPositionals: true,
})
const [lives, seed] = [Number(positionals[0] ?? 1_100), Number(values.seed)]
const setUps = SET_UPS.filter(name => name === (values['set-up'] ?? name))
if (!(lives >= 10) || setUps.length === 0) throw new Error(`Give at least 10 lives, and one of ${SET_UPS.join(', ')}`)

/** The second collection waits until the first one has freed its buffers. */
function collectGarbage(): void {
  gc!()
  gc!()
}

for (const setUp of setUps) {
  const before = process.cpuUsage()
  const { parts, faults } = await runLives(setUp, lives, seed, collectGarbage)
  const { user, system } = process.cpuUsage(before)
  const problems = faults.length > 0 || lives < GROWTH_LIVES_MIN ? faults.slice(0, 10) : growthOf(parts)
  console.table(parts)
  console.log(
    `${setUp}, seed ${seed}, ${Math.round((user + system) / 1e6)} s of CPU: ${problems.join('\n') || 'passed'}`,
  )
  if (problems.length > 0) process.exitCode = 1
}
