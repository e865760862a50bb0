import test from 'ava'
import { reportOf } from '../../../lib/admin/report.js'
import type { Channel } from '../../../lib/channel/channel.js'
import type { Member } from '../../../lib/channel/membership/member.js'

const member = (name: string): Member => ({ id: name, name, host: '127.0.0.1', port: 4_000 })

test('the report lists a server that has died as a problem, but not a process that had only a channel', t => {
  const absent: Member[] = [member('web2'), { ...member('status-1'), isGuest: true }]
  const channel = { local: member('web1'), members: [], group: { absent }, clusterTime: () => 0 }
  const { problems, members } = reportOf(channel as unknown as Channel, [], [])
  t.deepEqual(
    members.map(({ name }) => name),
    ['web2'],
  )
  t.is(problems.length, 1)
  t.regex(problems[0] ?? '', /^web2 is missing/)
})
