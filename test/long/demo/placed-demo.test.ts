import test from 'ava'
import { demo } from '../../helpers/demo-run.js'

for (const placement of [
  ['--manager', 'backup'],
  ['--servers', '2'],
]) {
  test.serial(`with ${placement.join(' ')}, a killed server of the demo takes no acknowledged write along`, async t => {
    const { code, output } = await demo('--exit', '--json', '--sessions', '20', ...placement)
    t.log(output)
    const summary = JSON.parse(output.trim().split('\n').at(-1) ?? '') as Record<string, number>
    t.like(summary, { lostSessions: 0, lostWrites: 0, unequalCopies: 0 })
    t.is(code, 0)
  })
}
