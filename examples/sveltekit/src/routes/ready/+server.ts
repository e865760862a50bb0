import { readyResponse } from 'tribeline/sveltekit'
import { getCluster } from '../../hooks.server'

export const GET = () => readyResponse(getCluster)
