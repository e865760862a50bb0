import { InvalidOptionError, TribelineError } from '../base/errors.js'
import type { AdminService } from './admin-service.js'
import { BEHIND, CLUSTER_METRICS, MEMBER_METRICS, PROBLEMS } from './metric-list.js'
import type { MemberReport } from './report.js'

const PREFIX = 'tribeline_'

/** Options of {@link metricsText}. */
export interface MetricsOptions {
  /**
   * `member`: this member only. `cluster`: all members, for a scraper that cannot reach each one. Default: `member`, or
   * `cluster` in a process that has only a channel.
   */
  readonly scope?: 'member' | 'cluster'
}

/** Metrics in the text format of Prometheus. */
export interface MetricsText {
  /** The `Content-Type`. */
  readonly type: string
  readonly text: string
}

/**
 * Returns the metrics for Prometheus. To serve them with your own, put the text before that of your registry, without its empty lines.
 *
 * @throws {TribelineError} with the code `MISSING_PACKAGE` if neither prom-client nor `@prometheus-io/client` is installed
 * @throws {InvalidOptionError} for another scope
 */
export async function metricsText(
  service: AdminService,
  { scope = service.isMember ? 'member' : 'cluster' }: MetricsOptions = {},
): Promise<MetricsText> {
  if (scope !== 'member' && scope !== 'cluster') throw new InvalidOptionError('scope', "'member' or 'cluster'", scope)
  const { Counter, Gauge, Registry } = await promClient()
  // A registry of its own: nobody else has these metrics, and members that left are forgotten.
  const registry = new Registry()
  const registers = [registry]
  const report = await (scope === 'cluster' ? service.report() : service.ownReport())
  const metrics = scope === 'cluster' ? [...MEMBER_METRICS, BEHIND] : MEMBER_METRICS
  // In a reload two processes have one name. Their sum would fall when the old one ends, so only the new one counts.
  const members = new Map(report.members.map(member => [member.name, member]))
  for (const { name, help, labels = [], read } of metrics) {
    const settings = { name: PREFIX + name, help, labelNames: ['member', ...labels], registers }
    const metric = name.endsWith('_total') ? new Counter(settings) : new Gauge(settings)
    for (const member of members.values()) {
      if (member.status === undefined) continue
      for (const [value, more] of read(member.status, member)) metric.inc({ member: member.name, ...more }, value)
    }
  }
  for (const { name, help, read } of scope === 'cluster' ? [...CLUSTER_METRICS, PROBLEMS] : [PROBLEMS]) {
    const value = read(report)
    if (value !== undefined) new Gauge({ name: PREFIX + name, help, registers }).set(value)
  }
  return { type: registry.contentType, text: `${await registry.metrics()}\n${ackLatencyText(members.values())}` }
}

/** A histogram of prom-client takes only single observations, not the counts that members report. */
function ackLatencyText(members: Iterable<MemberReport>): string {
  const metric = `${PREFIX}ack_duration_seconds`
  const lines = [
    `# HELP ${metric} How long session writes waited for their acknowledgements`,
    `# TYPE ${metric} histogram`,
  ]
  for (const { name, status } of members) {
    if (status === undefined) continue
    const { buckets, count, sumMs } = status.ackLatency
    const member = `member=${JSON.stringify(name)}`
    lines.push(
      ...buckets.map(bucket => `${metric}_bucket{${member},le="${bucket.maxMs / 1_000}"} ${bucket.count}`),
      `${metric}_bucket{${member},le="+Inf"} ${count}`,
      `${metric}_sum{${member}} ${sumMs / 1_000}`,
      `${metric}_count{${member}} ${count}`,
    )
  }
  return `${lines.join('\n')}\n`
}

/** `@prometheus-io/client` is the successor of prom-client, with the same classes. webpack would warn users who lack it. */
async function promClient(): Promise<Pick<typeof import('prom-client'), 'Counter' | 'Gauge' | 'Registry'>> {
  try {
    return await import('prom-client')
  } catch (cause) {
    try {
      return (await import(/* webpackIgnore: true */ '@prometheus-io/client')) as never
    } catch {
      const message = 'Metrics need the package @prometheus-io/client or prom-client: npm install prom-client'
      throw new TribelineError('MISSING_PACKAGE', message, { cause })
    }
  }
}
