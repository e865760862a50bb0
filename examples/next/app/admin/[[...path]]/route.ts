import { createHash, timingSafeEqual } from 'node:crypto'
import { adminFetch } from 'tribeline/admin'
import { getCluster } from '../../../session'

const hash = (text: string) => createHash('sha256').update(text).digest()
const admin = adminFetch(getCluster, { path: '/admin', authorize: () => ['read'] })

/** The page exists only if ADMIN_PASSWORD is set. The user's name is `admin`. */
function handle(request: Request) {
  const password = process.env.ADMIN_PASSWORD
  if (!password) return new Response(null, { status: 404 })
  const expected = `Basic ${Buffer.from(`admin:${password}`).toString('base64')}`
  if (timingSafeEqual(hash(request.headers.get('authorization') ?? ''), hash(expected))) return admin(request)
  return new Response(null, { status: 401, headers: { 'www-authenticate': 'Basic realm="admin"' } })
}

export { handle as GET, handle as POST }
