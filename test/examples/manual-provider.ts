/** An OpenID Connect provider on loopback, which logs in everybody as Ann. `/authorize` responds with the form for the callback. */

import { generateKeyPairSync, sign } from 'node:crypto'
import { createServer } from 'node:http'

const issuer = process.env['ISSUER_BASE_URL'] ?? ''
const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 })
const encoded = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url')

function callbackForm(query: URLSearchParams): string {
  const iat = Math.floor(Date.now() / 1_000)
  const claims = {
    iss: issuer,
    sub: 'ann',
    aud: query.get('client_id'),
    nonce: query.get('nonce'),
    iat,
    exp: iat + 600,
  }
  const content = `${encoded({ alg: 'RS256' })}.${encoded(claims)}`
  const signature = sign('sha256', Buffer.from(content), privateKey).toString('base64url')
  return String(new URLSearchParams({ id_token: `${content}.${signature}`, state: query.get('state') ?? '' }))
}

const DOCUMENTS: Readonly<Record<string, object>> = {
  '/jwks': { keys: [publicKey.export({ format: 'jwk' })] },
  '/.well-known/openid-configuration': {
    issuer,
    authorization_endpoint: `${issuer}/authorize`,
    jwks_uri: `${issuer}/jwks`,
    response_types_supported: ['id_token'],
    response_modes_supported: ['form_post'],
    id_token_signing_alg_values_supported: ['RS256'],
  },
}

createServer((req, res) => {
  const { pathname, searchParams } = new URL(req.url ?? '', issuer)
  if (pathname === '/authorize') res.end(callbackForm(searchParams))
  else res.setHeader('content-type', 'application/json').end(JSON.stringify(DOCUMENTS[pathname] ?? {}))
}).listen(Number(new URL(issuer).port), '127.0.0.1')
