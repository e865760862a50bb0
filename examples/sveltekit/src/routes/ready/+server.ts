import { readyResponse } from 'tribeline/fetch'
import { getCluster } from '../../hooks.server'

export const GET = () => readyResponse(getCluster)
