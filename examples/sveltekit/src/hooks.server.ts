import { readSecrets, sharedCluster } from 'tribeline'
import { sveltekitSession } from 'tribeline/sveltekit'
import { building } from '$app/env'

export const getCluster = sharedCluster(() => ({
  group: 'shop',
  secret: readSecrets(process.env.CLUSTER_SECRET),
  membership: { dns: process.env.CLUSTER_DNS }, // required in production; on one host: localhost:4000
  persist: false, // the sessions are only in memory
}))
export const { init, handle } = sveltekitSession({ cluster: getCluster, building })
