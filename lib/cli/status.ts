import { countOf, durationOf, numberOf } from '../admin/figures.js'
import type { ClusterReport } from '../admin/index.js'
import type { LimitReport } from '../admin/limit-report.js'
import type { MemberReport } from '../admin/report.js'
import { ADDRESS_REMEDY, hasTotals } from '../admin/report.js'
import type { MemberStatus } from '../admin/requests.js'
import type { RealtimeReport, SharedReport } from '../admin/shared-report.js'
import { sleep } from '../base/runtime/time-limit.js'
import type { GroupView } from '../channel/group-view.js'
import { addressText } from '../channel/membership/address-text.js'
import { usageOf } from '../state/shared-status.js'
import { type Call, type Command, ExitCode, type Values } from './command.js'
import { CONNECTION_FLAGS, connected } from './connection.js'
import { foreignLines } from './foreign-lines.js'
import { migrationLines } from './migration-lines.js'
import { aborted } from './stopping.js'
import { type Column, tableOf } from './table.js'
import { jsonOf, printable, type Terminal } from './terminal.js'

const FLAGS = {
  ...CONNECTION_FLAGS,
  json: { about: 'Prints everything that the members say, as JSON' },
  watch: { about: 'Repeats it every two seconds, until Ctrl-C. With --json: one line each time' },
} as const

const WATCH_MS = 2_000
/** A join, a leave or a change of leader is over within this time. */
const SETTLE_MS = 1_500
const MIB = 1_048_576

/** The command that shows the members of a group and their problems. */
export const status: Command = {
  name: 'status',
  summary: 'Shows the members of the group, their sessions, load and memory, and what is wrong',
  about: [],
  flags: FLAGS,
  exitCodes: {
    [ExitCode.done]: 'all is well',
    [ExitCode.failed]: 'there is a problem',
    [ExitCode.nobody]: 'no member was found',
  },
  example: '--group shop --secret-file /etc/tribeline/secret --watch',
  run: showStatus,
}

async function showStatus(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, runtime, stop } = call
  const code = await connected(call, FLAGS, 'status', async ({ admin, channel }) => {
    const show = (report: ClusterReport): void => {
      if (values.json === true) terminal.print(jsonOf(report, values.watch === true ? 0 : 2))
      else if (values.watch === true) terminal.repaint(textOf(report, terminal))
      else terminal.print(textOf(report, terminal))
    }
    const ask = async (): Promise<ClusterReport> =>
      withFailures(await admin.report(), channel.group, channel.local.name)
    for (;;) {
      if (stop.aborted) return ExitCode.done
      const settledAtMs = runtime.clock.monotonic() + SETTLE_MS
      let report = await ask()
      // Members respond at slightly different moments, so one report can catch a rolling update between two steps.
      const waitMs = settledAtMs - runtime.clock.monotonic()
      if (report.problems.length > 0 && waitMs > 0 && values.watch !== true) {
        await sleep(runtime.clock, waitMs)
        report = await ask()
      }
      show(report)
      if (values.watch !== true) return report.problems.length === 0 ? ExitCode.done : ExitCode.failed
      await Promise.race([sleep(runtime.clock, WATCH_MS), aborted(stop)])
    }
  })
  // Ctrl-C is the normal way to end `--watch`, so it is not an error.
  return code === ExitCode.interrupted && values.watch === true ? ExitCode.done : code
}

/** A server with a wrong secret, group or address may be missing from the report of the others. */
function withFailures(report: ClusterReport, group: GroupView, own: string): ClusterReport {
  const rejecting = group
    .pollFailures()
    .filter(({ reason }) => reason === 'rejected')
    .map(
      ({ peer }) =>
        `${peer} is listed, but the handshake fails. Check its secret, tls, group and clock, and that the port belongs to a member`,
    )
  const unreachable = group
    .pollUnreachable()
    .filter(peer => !peer.startsWith(`${own} `) && !report.problems.some(problem => problem.includes(peer)))
    .map(peer => `This command hears from ${peer}, but cannot connect to it. ${ADDRESS_REMEDY}`)
  return { ...report, problems: [...report.problems, ...rejecting, ...unreachable] }
}

const COLUMNS: readonly Column<MemberReport>[] = [
  { title: 'MEMBER', cell: ({ name }) => name },
  { title: 'ADDRESS', cell: member => addressText(member) },
  {
    title: 'STATE',
    cell: ({ status: one }) => (one === undefined ? 'no response' : stateOf(one)),
  },
  ...(
    [
      ['SESSIONS', ({ sessions }) => numberOf(sessions)],
      ['WRITES/S', ({ writesPerSecond }) => writesPerSecond.toFixed(1)],
      ['CPU', ({ load }) => `${Math.round(load.cpu * 100)} %`],
      ['MEMORY', ({ load }) => `${numberOf(Math.round(load.rssBytes / MIB))} MiB`],
      ['EVENT LOOP DELAY', ({ load }) => `${Math.round(load.delayMs)} ms`],
      ['UPTIME', ({ uptimeSeconds }) => durationOf(uptimeSeconds)],
    ] satisfies [string, (status: MemberStatus) => string][]
  ).map(
    ([title, cell]): Column<MemberReport> => ({
      title,
      isNumber: true,
      cell: ({ status: one }) => (one === undefined ? '-' : cell(one)),
    }),
  ),
  { title: 'VERSION', cell: ({ status: one }) => one?.version ?? '-' },
]

const LIMIT_COLUMNS: readonly Column<LimitReport>[] = [
  { title: 'LIMIT', cell: ({ title }) => title },
  { title: 'USED', cell: ({ summary }) => summary },
  { title: 'FULL', isNumber: true, cell: limit => (limit.max ? `${Math.floor(usageOf(limit) * 100)} %` : '-') },
  { title: 'FULLEST MEMBER', cell: ({ member }) => member },
]

/** The table of the names of shared state. */
export const SHARED_COLUMNS: readonly Column<SharedReport | RealtimeReport>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'KIND', cell: ({ kind }) => kind },
  { title: 'STATE', cell: ({ summary }) => summary },
  { title: 'LIMIT', cell: ({ limit = '-' }) => limit },
  { title: 'ON', cell: ({ members }) => members.join(', ') },
]

function stateOf({ state, fresh, startupProblem }: MemberStatus): string {
  if (state === 'ready' && startupProblem !== undefined) return 'not ready'
  return fresh || state === 'joining' ? state : 'catching up'
}

function textOf(report: ClusterReport, terminal: Terminal): string {
  const { members, problems, sessions, writesPerSecond, limits } = report
  const shared = [...(report.shared ?? []), ...(report.realtime ?? [])]
  const verdict = problems.length === 0 ? terminal.style('green', 'All is well') : terminal.style('red', 'Problems')
  const totals = hasTotals(report)
    ? `${countOf(sessions, 'session')}, ${writesPerSecond.toFixed(1)} writes per second`
    : 'an unknown number of sessions'
  return [
    `${verdict}: ${countOf(members.length, 'member')}, ${totals}`,
    ...problems.map(problem => `  ${terminal.style('red', printable(problem))}`),
    ...foreignLines(report),
    ...migrationLines(report),
    '',
    ...tableOf(COLUMNS, members, terminal),
    ...(limits === undefined ? [] : ['', ...tableOf(LIMIT_COLUMNS, limits, terminal)]),
    ...(shared.length === 0 ? [] : ['', ...tableOf(SHARED_COLUMNS, shared, terminal)]),
  ].join('\n')
}
