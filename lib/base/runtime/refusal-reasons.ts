// Why a connection could not be encrypted, as clauses about the other end. They are also the keys of `stats().refused`.

/** A handshake with shared keys has failed. */
export const ANOTHER_SECRET = 'has another secret'
/** The other end has aborted a handshake with certificates. */
export const REJECTS_CERTIFICATE = "does not accept this member's certificate"
/** The dialled end has responded with bytes that are not TLS. */
export const NO_TLS = 'responds without TLS'
/** The dialled end has shown a certificate, although this one has only shared keys. */
export const UNEXPECTED_CERTIFICATE = 'shows a TLS certificate'
