import test from 'ava'
import { type JavaValue, springPrincipal } from '../../../../lib/integrations/tomcat/index.js'

const java = (javaClass: string, fields: JavaValue['fields'], items: unknown[] = []): JavaValue => ({
  javaClass,
  fields,
  items,
})
const nameIn = (authentication: unknown): string | undefined =>
  springPrincipal({ SPRING_SECURITY_CONTEXT: java('SecurityContextImpl', { authentication }) })
const token = (principal: unknown, more = {}, name = 'Token'): JavaValue =>
  java(`org.springframework.${name}`, { authenticated: true, principal, ...more })

function oauth2(key: string, value: unknown): JavaValue {
  const m = java('java.util.LinkedHashMap', {}, [Buffer.alloc(8), 'name', 'Ann Smith', key, value])
  return java('DefaultOAuth2User', {
    attributes: java('java.util.Collections$UnmodifiableMap', { m }),
    nameAttributeKey: key,
  })
}

test('it finds the name for each kind of login', t => {
  const logins = [
    token('ann'),
    token(java('User', { username: 'ann' })),
    token(oauth2('sub', 'ann')),
    token(java('Jwt', {}), { name: 'ann' }),
    token(java('DefaultSaml2AuthenticatedPrincipal', { name: 'ann', attributes: {} })),
  ]
  for (const login of logins) t.is(nameIn(login), 'ann')
  t.is(nameIn(token(oauth2('id', 7))), '7')
})

test('a login that is not finished is none', t => {
  t.is(springPrincipal({}), undefined)
  for (const login of [
    null,
    token('ann', { authenticated: false }),
    token('anonymousUser', {}, 'AnonymousAuthenticationToken'),
  ])
    t.is(nameIn(login), undefined)
})

test('a login whose name it cannot find is an error', t => {
  t.throws(() => nameIn(token(java('shop.Account', { customer: {} }))), { message: /no name in a shop.Account/ })
})
