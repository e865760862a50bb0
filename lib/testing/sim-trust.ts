import type { StreamSecurity } from '../base/runtime/runtime.js'

/**
 * Whether two ends of a simulated connection accept each other, as TLS with shared keys would decide. Undefined: they do;
 * otherwise what each of them learns of the other.
 */
export function distrust(
  client: StreamSecurity | undefined,
  server: StreamSecurity | undefined,
): { readonly ofServer: string; readonly ofClient: string } | undefined {
  if (client === undefined || server === undefined) {
    if ((client ?? server)?.acceptsPlain !== false) return undefined
    return { ofServer: 'may have no secret', ofClient: 'does not encrypt its connections' }
  }
  const [first] = client.keys
  const isShared = server.keys.some(({ id, key }) => id === first?.id && equal(key, first.key))
  return isShared ? undefined : { ofServer: 'has another secret', ofClient: 'has another secret' }
}

function equal(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, at) => byte === other[at])
}
