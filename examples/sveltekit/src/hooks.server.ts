import type { Handle } from '@sveltejs/kit'
import { readSecrets, sharedCluster } from 'tribeline'
import { fetchSession } from 'tribeline/fetch'
import { building } from '$app/environment'

export const getCluster = sharedCluster(() => ({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) }))
const withSession = fetchSession({ cluster: getCluster })
process.once('sveltekit:shutdown', () => getCluster.drain({ graceMs: 0 }))

export const init = () => building || getCluster()
const handleSession: Handle = ({ event, resolve }) =>
  withSession(event.request, session => {
    event.locals.session = session
    return resolve(event)
  })
export const handle: Handle = input => (building ? input.resolve(input.event) : handleSession(input))
