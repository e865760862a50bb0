import { InvalidOptionError } from '../../base/errors.js'
import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import type { Started } from './admit/after-start.js'
import type { SessionOptions } from './session-options.js'

const OUR_MIDDLEWARE = 'clusterSession, fastifySession, koaSession, honoSession or fetchSession'

/** With `routing: 'tomcat'`, fills in the cookie of the Tomcats. Throws an InvalidOptionError if the cluster needs that routing. */
export function withTomcatCookie<R>(options: Started<SessionOptions<R>>): Started<SessionOptions<R>> {
  const { cluster, routing, name, cookie = {} } = options
  const theirs = cluster.sessions.foreignCookie
  if (theirs === undefined) return routing === 'tomcat' ? { ...options, name: name ?? 'JSESSIONID' } : options
  if (routing !== 'tomcat')
    throw new InvalidOptionError('routing', "'tomcat' with tomcatHome, because Tomcat reads no signed cookie", routing)
  if (typeof cookie !== 'object' || cookie === null) throw new InvalidOptionError('cookie', 'an object', cookie)
  const { path = theirs.path, domain = theirs.domain } = cookie
  return { ...options, name: name ?? theirs.name, cookie: { ...cookie, path, ...(domain && { domain }) } }
}

/** For the cookies of other session libraries, which would replace that of Tomcat. Throws an InvalidOptionError. */
export function refuseTomcat(sessions: DeltaManager, routing?: string): void {
  const why = `because this session library cannot use Tomcat's cookie (${OUR_MIDDLEWARE} can, with routing: 'tomcat')`
  if (sessions.foreignCookie !== undefined)
    throw new InvalidOptionError('cluster', `a cluster without tomcatHome, ${why}`, 'one with it')
  if (routing === 'tomcat') throw new InvalidOptionError('routing', `another one, ${why}`, routing)
}
