import type { ExecutionContext } from 'ava'
import { type AdminPermission, AdminService, adminFetch, type SessionList } from '../../lib/admin/index.js'
import type { Cluster } from '../../lib/index.js'

/** Checks that no response for the permission `read` depends on the hidden part of an id, whether that is long or short. */
export async function hidesIds(t: ExecutionContext, cluster: Cluster): Promise<void> {
  const get = (path: string, ...more: AdminPermission[]): Promise<Response> =>
    adminFetch(cluster, { authorize: () => ['read', ...more] })(new Request(`http://localhost${path}`))
  const found = async (idPrefix: string, ...more: AdminPermission[]): Promise<number> => {
    const response = await get(`/api/sessions?idPrefix=${encodeURIComponent(idPrefix)}`, ...more)
    return ((await response.json()) as SessionList).sessions.length
  }
  const usual = cluster.sessions.create({ deferred: true })
  await cluster.users.login(usual, 'ann')
  await cluster.sessions.commit(cluster.sessions.create({ id: 'Zq7Kx2Wv', deferred: true }).set('cart', 1))
  for (const [id, shown] of [
    [usual.id, 8],
    ['Zq7Kx2Wv', 2],
  ] as const) {
    for (let length = shown; length < id.length; length++) {
      for (const rest of ['', '&principal=ann', '&largest=true&limit=1']) {
        const [right, wrong] = await Promise.all(
          [id[length], '~'].map(async next => {
            const response = await get(`/api/sessions?idPrefix=${id.slice(0, length)}${next}${rest}`, 'act', 'keys')
            return [response.status, await response.text()]
          }),
        )
        t.deepEqual(right, wrong)
      }
    }
    for (const path of ['/api/sessions', '/api/report', '/api/events', '/api/history', '/metrics'])
      t.false((await (await get(path)).text()).includes(id.slice(0, shown + 3)), path)
    t.is(await found(`${id.slice(0, shown)}…`), 1)
    t.is(await found(id, 'attributes'), 1)
    t.is((await AdminService.of(cluster).sessions({ idPrefix: id })).sessions.length, 1)
  }
}
