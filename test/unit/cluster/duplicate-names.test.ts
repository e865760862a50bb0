import test from 'ava'
import type { Member } from '../../../lib/channel/membership/member.js'
import { DuplicateNames } from '../../../lib/cluster/duplicate-names.js'
import { VirtualClock } from '../../helpers/virtual-clock.js'

const member = (id: string, name: string): Member => ({ id: id.repeat(32), name, host: '127.0.0.1', port: 4000 })
const LOCAL = member('5', 'web')
const LATER = member('6', 'web')

async function warningsOf(run: () => void): Promise<string[]> {
  const warnings: string[] = []
  const listener = (warning: Error & { code?: string }): void => {
    if (warning.code === 'TRIBELINE_DUPLICATE_NAME') warnings.push(warning.message)
  }
  process.on('warning', listener)
  run()
  await new Promise(resolve => setImmediate(resolve))
  process.off('warning', listener)
  return warnings
}

class Group {
  readonly clock = new VirtualClock()
  members: Member[] = []
  staying = true
  readonly namesakes: DuplicateNames

  constructor(...members: Member[]) {
    this.members = members
    this.namesakes = new DuplicateNames({
      clock: this.clock,
      local: () => LOCAL,
      members: () => this.members,
      isStaying: () => this.staying,
    })
  }

  add(added: Member): void {
    this.members.push(added)
    this.namesakes.added(added)
  }
}

test.serial('two members that keep the same name cause one warning', async t => {
  const warnings = await warningsOf(() => {
    const group = new Group(LATER)
    group.add(member('7', 'web'))
    group.clock.advance(50_000)
    group.add(member('8', 'web'))
    group.clock.advance(100_000)
  })
  t.is(warnings.length, 1)
  t.regex(warnings[0]!, /127\.0\.0\.1:4000 and 127\.0\.0\.1:4000 have the same name, "web"/)
})

for (const [what, run] of [
  ['has another name', group => group.add(member('6', 'other'))],
  ['started earlier, because that one warns', group => group.add(member('4', 'web'))],
  [
    'leaves',
    group => {
      group.add(LATER)
      group.members = []
    },
  ],
  [
    'replaces this one',
    group => {
      group.add(LATER)
      group.staying = false
    },
  ],
] as const satisfies [string, (group: Group) => void][]) {
  test.serial(`there is no warning if the other member ${what}`, async t => {
    const warnings = await warningsOf(() => {
      const group = new Group()
      run(group)
      group.clock.advance(100_000)
    })
    t.deepEqual(warnings, [])
  })
}
