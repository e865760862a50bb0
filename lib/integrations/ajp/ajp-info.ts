/** What the web server says about a request, apart from the HTTP request itself. */
export interface AjpInfo {
  readonly remoteAddress: string
  /** The client's host name, if the web server looks names up. */
  readonly remoteHost: string | undefined
  readonly remotePort: number | undefined
  /** The web server's address to which the client connected. */
  readonly localAddress: string | undefined
  readonly serverName: string
  readonly serverPort: number
  /** The client's version of HTTP, such as `HTTP/1.0`; `req.httpVersion` is always 1.1. */
  readonly protocol: string
  /** The user whom the web server authenticated. */
  readonly remoteUser: string | undefined
  /** How it authenticated the user, such as `Basic`. */
  readonly authType: string | undefined
  /** The route of the worker that mod_jk chose (Tomcat: jvmRoute). */
  readonly route: string | undefined
  /** How mod_jk uses this worker. `disabled`: it sends requests of existing sessions only. */
  readonly activation: 'active' | 'disabled' | 'stopped' | undefined
  /** Whether the client uses TLS. */
  readonly isSecure: boolean
  /** The client's TLS connection, as far as the web server describes it (`JkExtractSSL`); the certificate in PEM. */
  readonly tls: {
    readonly protocol: string | undefined
    readonly cipher: string | undefined
    readonly session: string | undefined
    readonly keySize: number | undefined
    readonly certificate: string | undefined
  }
  /** Other attributes (`JkEnvVar`), if the option `allowedRequestAttributes` allows their names. */
  readonly attributes: ReadonlyMap<string, string>
}
