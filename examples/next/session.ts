import { readSecrets, sharedCluster } from 'tribeline'
import { nextSession } from 'tribeline/next'

export const getCluster = sharedCluster(() => ({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) }))
export const { withSession, readSession } = nextSession({ cluster: getCluster })
