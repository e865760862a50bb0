// `persist` loads this package at run time. The standalone build includes it only if it sees an import.
import 'classic-level'
import { readSecrets, sharedCluster } from 'tribeline'
import { nextSession } from 'tribeline/next'

export const getCluster = sharedCluster(() => ({
  group: 'shop',
  secret: readSecrets(process.env.CLUSTER_SECRET),
  membership: { dns: process.env.CLUSTER_DNS },
  persist: process.env.SESSION_DIR,
}))
export const { withSession, readSession } = nextSession({ cluster: getCluster })
