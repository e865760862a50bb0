import type { ClusterReport } from '../../admin/index.js'
import { addressText } from '../../channel/membership/address-text.js'
import { resolveClusterOptions } from '../../cluster/cluster-options.js'
import { clusterOptionsOf, explained, GROUP_FLAGS, RECEIVER_FLAGS } from '../cluster-flags.js'
import { type Call, type Command, ExitCode, type Values } from '../command.js'
import { connected } from '../connection.js'
import { foreignLines } from '../foreign-lines.js'
import { aborted } from '../stopping.js'
import { jsonOf, printable } from '../terminal.js'
import { aboutTomcats, type Diagnosis, diagnose, MODE_SOURCES } from './diagnosis.js'
import type { Evidence, ProbeResponse } from './evidence.js'
import { examine } from './examination.js'

const FLAGS = {
  ...GROUP_FLAGS,
  ...RECEIVER_FLAGS,
  tomcat: { about: 'Also connects to the members, as status does, and asks them about their Tomcats' },
  json: { about: 'Prints the result as JSON' },
} as const

/** Finds out why members do not find each other. */
export const doctor: Command = {
  name: 'doctor',
  summary: 'Says why members do not find each other, and what to change',
  about: [
    'Run it on a host of the group, with the options that the member there has. The member may run or not. The first line ' +
      'says what is wrong. The doctor changes nothing and does not join the group.',
  ],
  flags: FLAGS,
  exitCodes: { [ExitCode.done]: 'all is well', [ExitCode.failed]: 'there is a problem' },
  example: '--group shop --secret-file /etc/tribeline/secret --member 10.0.0.2:4000',
  run: runDoctor,
}

async function runDoctor(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, runtime, stop } = call
  const options = clusterOptionsOf(FLAGS, values, terminal)
  const { channel } = await explained(FLAGS, () => resolveClusterOptions(options, 'doctor'))
  if (terminal.isInteractive) terminal.warn('Looking around for about three seconds …')
  const evidence = await Promise.race([examine(runtime, channel), aborted(stop)])
  if (evidence === undefined) return ExitCode.interrupted
  const canAsk = values.tomcat === true && evidence.port.error === undefined
  const report = canAsk ? await reportOf(call) : undefined
  if (stop.aborted) return ExitCode.interrupted
  const ofGroup = diagnose(evidence, process.env['TRIBELINE_MODE']?.trim())
  const tomcats = report?.foreign?.members.map(({ address }) => `the Tomcat at ${address}`) ?? []
  // One member beside a Tomcat is not alone.
  const ofMembers = ofGroup.findings.filter(({ cause }) => cause !== 'nobody' || tomcats.length === 0)
  const diagnosis = { ...ofGroup, findings: [...ofMembers, ...(canAsk ? aboutTomcats(report) : [])] }
  const isWell = diagnosis.findings.length === 0
  const [summary = '', ...rest] = linesOf(diagnosis, evidence, tomcats).map(printable)
  if (values.json === true) {
    const { findings, others } = diagnosis
    terminal.print(
      jsonOf({ well: isWell, summary, findings, others, foreign: report?.foreign, tried: triedIn(evidence) }),
    )
    return isWell ? ExitCode.done : ExitCode.failed
  }
  terminal.print(terminal.style(isWell ? 'green' : 'red', summary))
  for (const line of [...rest, ...(report === undefined ? [] : foreignLines(report))]) terminal.print(line)
  terminal.print(terminal.style('dim', `\n${['Tried:', ...triedIn(evidence).map(printable)].join('\n  ')}`))
  return isWell ? ExitCode.done : ExitCode.failed
}

async function reportOf(call: Call<Values<typeof FLAGS>>): Promise<ClusterReport | undefined> {
  let report: ClusterReport | undefined
  await connected(call, FLAGS, 'doctor', async ({ admin }) => {
    report = await admin.report()
    return ExitCode.done
  })
  return report
}

function linesOf({ findings, others }: Diagnosis, { options, port }: Evidence, tomcats: readonly string[]): string[] {
  if (findings.length > 0) return findings.map(({ problem, change }) => `${problem}. ${change}.`)
  const names = [...others.map(({ name }) => name), ...tomcats].join(', ')
  const well = `All is well: a member of the group ${JSON.stringify(options.group)} with these options finds ${names}.`
  if ((port.takenBy ?? port.movedTo) !== undefined || port.listening.port === 0) return [well]
  // The doctor may be run before the application, so a free port is no finding.
  const check = `check its receiver.port, and that it does not have the mode standalone or client (${MODE_SOURCES})`
  return [
    `${well} No member listens on ${addressText(port.listening)}. If the application runs on this host, ${check}.`,
  ]
}

function triedIn({ port, names, multicast, responses }: Evidence): string[] {
  const { announced, takenBy, error } = port
  const lines = [
    `listening on ${addressText(announced)}: ${error ?? (takenBy === undefined ? 'free' : textOf(takenBy))}`,
  ]
  for (const { name, endpoints, error: why } of names) {
    lines.push(`the name ${name}: ${why ?? endpoints.map(addressText).join(', ')}`)
  }
  if (multicast !== undefined) {
    const heard = [...multicast.members.map(({ name }) => name), ...multicast.strangers.map(({ text }) => text)]
    lines.push(`multicast ${multicast.where}: ${multicast.error ?? (heard.join('; ') || 'nobody')}`)
  }
  return [
    ...lines,
    ...responses.map(response => `connecting to ${addressText(response.endpoint)}: ${textOf(response)}`),
  ]
}

function textOf({ result, refusal, clockAheadMs, movedTo }: ProbeResponse): string {
  if (movedTo !== undefined) return `nobody, but ${movedTo.member.name} is at ${addressText(movedTo.member)}`
  if (result.kind === 'welcome') return `${result.welcome.member.name}, clock ${Math.round(clockAheadMs)} ms ahead`
  if (result.kind === 'refused') return `refused: ${result.reason} (${result.detail})`
  return `failed: ${refusal ?? result.end}`
}
