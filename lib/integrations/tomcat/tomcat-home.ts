import { warn } from '../../base/warnings.js'
import type { SessionHome } from '../../sessions/contract/session-backend.js'
import { settingsOf } from './settings.js'
import { TomcatBackend } from './tomcat-backend.js'
import type { TomcatHomeOptions } from './tomcat-options.js'

/**
 * Makes this process a member of a Tomcat cluster with DeltaManager, for the sessions of one web application.
 *
 * `createCluster` rejects with a {@link TomcatJoinError} if members are running and none gives its sessions.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import express from 'express'
 * import { createCluster } from 'tribeline'
 * import { clusterSession } from 'tribeline/http'
 * import { fromServerXml, tomcatHome } from 'tribeline/tomcat'
 *
 * const home = tomcatHome(await fromServerXml('conf/server.xml', { context: '/shop' }))
 * const cluster = await createCluster({ name: 'node1', secret, sessions: { home } })
 * express().use(clusterSession({ cluster, routing: 'tomcat' }))
 * ```
 */
export function tomcatHome(options: TomcatHomeOptions): SessionHome {
  const settings = settingsOf(options)
  const notes = options.serverXml?.notes ?? []
  if (notes.length > 0) warn('TRIBELINE_TOMCAT_SERVER_XML', notes.join('\n'))
  return { isInMembers: true, open: context => new TomcatBackend(context, settings) }
}
