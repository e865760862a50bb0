import { readSecrets, sharedCluster } from 'tribeline'
import { sveltekitSession } from 'tribeline/sveltekit'
import { building } from '$app/env'

export const getCluster = sharedCluster(() => ({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) }))
export const { init, handle } = sveltekitSession({ cluster: getCluster, building })
