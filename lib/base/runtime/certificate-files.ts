import { Buffer } from 'node:buffer'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { InvalidOptionError } from '../errors.js'
import { fileText } from './file-text.js'
import type { CertificateFiles } from './runtime.js'

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END \1-----/g
/**
 * OpenSSL's note "trusted for servers and clients", in DER. Behind a certificate it makes that a trust anchor, also if it is no root.
 * Node's option for this, `allowPartialTrustChain`, does not reach the contexts of servers.
 */
const TRUSTED = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')
/** `serverAuth` and `clientAuth`. */
const USAGES = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']
const CURVES = /^(prime256v1|secp384r1|secp521r1|brainpool)/

/** The option `tls`, read and checked. */
export interface Certificates {
  /** As Node takes them. */
  readonly pem: CertificateFiles
  /** Whether a peer whose chain is valid may join. A root beside an intermediate authority must not admit its other intermediates. */
  admits(peer: X509Certificate): boolean
  /** Whether a chain that was valid for earlier authorities leads to one of these. The peer's own certificate is first. */
  stillAdmits(chain: readonly X509Certificate[]): boolean
  /** Why members with the same `ca` would refuse this one. */
  flawAt(wallMs: number): string | undefined
}

/** Whether a value of the option `tls` is the content, and not the name of a file. */
export function isPem(value: string): boolean {
  return value.includes('-----BEGIN ')
}

/** @throws {InvalidOptionError} that names the file. Node itself would take an empty `ca` for its default authorities */
export function readCertificates(files: CertificateFiles): Certificates {
  const [key] = blocksOf(files, 'key', pem => createPrivateKey(pem))
  const chain = blocksOf(files, 'cert', pem => new X509Certificate(pem))
  const authorities = blocksOf(files, 'ca', pem => new X509Certificate(pem))
  const [own] = chain
  if (!own.checkPrivateKey(key)) {
    const expected = `a certificate with its own key. Check the first certificate in ${nameOf(files.cert)}, and ${nameOf(files.key)}`
    throw new InvalidOptionError('tls', expected, 'another key')
  }
  const isIssued = (one: X509Certificate): boolean =>
    authorities.some(by => one.raw.equals(by.raw) || (one.checkIssued(by) && one.verify(by.publicKey)))
  const hasOnlyRoots = authorities.every(isRoot)
  return {
    pem: {
      key: String(key.export({ type: 'pkcs8', format: 'pem' })),
      cert: chain.join(''),
      ca: authorities
        .map(one => (isRoot(one) ? one : pemOf('TRUSTED CERTIFICATE', Buffer.concat([one.raw, TRUSTED]))))
        .join(''),
    },
    admits: peer => hasOnlyRoots || isIssued(peer),
    stillAdmits: chain => (hasOnlyRoots ? chain : chain.slice(0, 1)).some(isIssued),
    flawAt(wallMs) {
      const which = `The certificate in ${nameOf(files.cert)}`
      const path = chain.slice(0, chain.findIndex(isIssued) + 1)
      for (const one of [own, ...path]) {
        const what = one === own ? which : `An authority in ${nameOf(files.cert)}`
        if (wallMs < Date.parse(one.validFrom)) return `${what} is not valid before ${one.validFrom}`
        if (wallMs > Date.parse(one.validTo)) return `${what} has expired on ${one.validTo}`
      }
      if (authorities.every(({ validTo }) => wallMs > Date.parse(validTo)))
        return `The authority in ${nameOf(files.ca)} has expired`
      if (own.keyUsage && !USAGES.every(usage => own.keyUsage.includes(usage)))
        return `${which} is not for both servers and clients`
      const curve = key.asymmetricKeyDetails?.namedCurve
      if (curve !== undefined && !CURVES.test(curve))
        return `${which} has the curve ${curve}, which TLS 1.3 does not use`
      return path.length === 1 || (hasOnlyRoots && path.length > 0)
        ? undefined
        : `${which} is not from an authority in ${nameOf(files.ca)}`
    },
  }
}

function blocksOf<T>(files: CertificateFiles, option: keyof CertificateFiles, parse: (pem: string) => T): [T, ...T[]] {
  const value = files[option]
  const kind = option === 'key' ? 'PRIVATE KEY' : 'CERTIFICATE'
  const refusal = (got: string): Error =>
    new InvalidOptionError(
      'tls',
      `files in PEM format, with a ${kind.toLowerCase()} as tls.${option}. Check ${nameOf(value)}`,
      got,
    )
  const attempt = <R>(run: () => R, failure: string): R => {
    try {
      return run()
    } catch (error) {
      throw refusal(`${failure} (${(error as NodeJS.ErrnoException).code})`)
    }
  }
  const bytes = isPem(value) ? Buffer.from(value) : attempt(() => readFileSync(value), 'a file that cannot be read')
  // Text around the blocks can have any encoding, and Latin-1 reads all. In a variable, line ends are often written as \n.
  const text = (fileText(bytes, 'latin1') ?? bytes.toString('latin1'))
    .replace(/\\[rn]/g, '\n')
    .replace(/^[ \t]*#.*/gm, '')
  if (text.trim() === '') throw refusal('an empty file')
  if (!isPem(text) && text.includes('\0')) throw refusal('binary data, such as DER or PKCS #12')
  if (option === 'key' && /ENCRYPTED PRIVATE|4,ENCRYPTED/.test(text)) throw refusal('a key with a passphrase')
  if (/-----(B|END)/.test(text.replace(BLOCK, ''))) throw refusal('a block that is cut off')
  const [first, ...rest] = [...text.matchAll(BLOCK)]
    .filter(([, label = '']) => label.endsWith(kind))
    .map(([, label = '', body = '']) =>
      attempt(() => parse(pemOf(label, Buffer.from(body, 'base64'))), 'a damaged block'),
    )
  if (first === undefined) throw refusal(`no block with a ${kind}`)
  return [first, ...rest]
}

function pemOf(label: string, der: Buffer): string {
  return `-----BEGIN ${label}-----\n${der.toString('base64').replace(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`
}

function isRoot({ subject, issuer }: X509Certificate): boolean {
  return subject === issuer
}

/** A key in base64 may have been given in place of a file name. */
function nameOf(value: string): string {
  return /-----|^[A-Za-z\d+][A-Za-z\d+/=\s]{60}/.test(value) ? 'the given text' : value
}
