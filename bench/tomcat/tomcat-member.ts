import { type Cluster, createCluster } from '../../lib/index.js'
import { fromServerXml, tomcatHome } from '../../lib/integrations/tomcat/index.js'
import { loopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { serve } from '../harness/worker.js'

/** Orders to a Node member of a Tomcat cluster. */
export interface TomcatOrders {
  join(serverXml: string): Promise<{ sessions: number; takeOverMs: number }>
  leave(): Promise<unknown> | undefined
}

/** A member listens for three heartbeats before it asks for the sessions. Tomcat's figure leaves its own wait out, too. */
const LISTENING_MS = 1_500

let cluster: Cluster | undefined

serve<TomcatOrders>({
  async join(serverXml) {
    const home = tomcatHome({ ...(await fromServerXml(serverXml, { context: '' })), receiver: { port: 0 } })
    const calledAt = performance.now()
    cluster = await createCluster({ ...loopbackOptions('node1', loopbackGroup(1)), sessions: { home } })
    return { sessions: cluster.sessions.size, takeOverMs: performance.now() - calledAt - LISTENING_MS }
  },
  leave: () => cluster?.leave(),
})
