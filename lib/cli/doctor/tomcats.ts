import { withoutForeign } from '../../admin/foreign-servers.js'
import type { ClusterReport } from '../../admin/index.js'
import type { Finding } from './diagnosis.js'

/** What the servers say of their Tomcats. Only they have the settings to reach them. `report` is undefined if none was found. */
export function aboutTomcats(report: ClusterReport | undefined): Finding[] {
  const cause = 'tomcat'
  if (report?.foreign === undefined)
    return [{ cause, problem: 'No server with tomcatHome answers', change: 'Start one, and read its warnings' }]
  const statuses = report.members.flatMap(({ status }) => status ?? [])
  const problems = statuses.flatMap(({ name, foreign }) =>
    foreign?.problem === undefined ? [] : `${name}: ${foreign.problem}`,
  )
  const change = 'Check that the Tomcats run, and that all servers have the options of their server.xml'
  return [...problems, ...withoutForeign(statuses)].map(problem => ({ cause, problem, change }))
}
