import { isJavaValue } from './java/to-javascript.js'
import { unwrapJava } from './java/unwrap-java.js'

/**
 * A `principalOf` for Spring Security: the name of the user in `SPRING_SECURITY_CONTEXT`, as `Authentication.getName()` gives it.
 * Undefined if nobody is logged in, or the login is not finished.
 *
 * @throws {TypeError} if somebody is logged in whose name it cannot find. `tomcatHome` reports that as a problem.
 */
export function springPrincipal(attributes: Readonly<Record<string, unknown>>): string | undefined {
  const { authentication } = fieldsOf(attributes['SPRING_SECURITY_CONTEXT'])
  const { authenticated, principal, name } = fieldsOf(authentication)
  if (authenticated !== true || isAnonymous(authentication)) return undefined
  const user = fieldsOf(principal)
  // A text; a JWT; UserDetails; OAuth2 and OpenID Connect; SAML.
  const found = [
    principal,
    name,
    user['username'],
    entryOf(user['attributes'], user['nameAttributeKey']),
    user['name'],
  ].find(one => ['string', 'number', 'bigint'].includes(typeof one))
  if (found !== undefined) return String(found)
  const kind = isJavaValue(principal) ? principal.javaClass : typeof principal
  throw new TypeError(`springPrincipal finds no name in a ${kind}. Write a principalOf that reads it`)
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return isJavaValue(value) ? value.fields : {}
}

function isAnonymous(authentication: unknown): boolean {
  return isJavaValue(authentication) && authentication.javaClass.endsWith('.AnonymousAuthenticationToken')
}

function entryOf(wrapped: unknown, key: unknown): unknown {
  const map = unwrapJava(wrapped)
  if (typeof key !== 'string' || typeof map !== 'object' || map === null) return undefined
  return map instanceof Map ? map.get(key) : (map as Record<string, unknown>)[key]
}
