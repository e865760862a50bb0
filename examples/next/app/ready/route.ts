import { readyResponse } from 'tribeline/fetch'
import { getCluster } from '../../session'

export const GET = () => readyResponse(getCluster)
