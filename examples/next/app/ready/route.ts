import { connection } from 'next/server'
import { readyResponse } from 'tribeline/fetch'
import { getCluster } from '../../session'

export async function GET() {
  await connection() // With `cacheComponents`, the build would otherwise prerender this route.
  return readyResponse(getCluster)
}
