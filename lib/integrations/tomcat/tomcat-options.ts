import type { JavaNumberType } from './java/classes.js'
import type { PrincipalOf } from './sessions/attributes.js'

/** An interceptor of the Tomcats. Those that change no bytes and drop nothing, such as TcpFailureDetector, are left out. */
export type TomcatInterceptor =
  | { readonly type: 'gzip' | 'fragmentation' }
  /** Needed only if another interceptor of this list comes after the StaticMembershipInterceptor. */
  | { readonly type: 'staticMembership' }
  | { readonly type: 'domainFilter'; readonly domain: string }
  | {
      readonly type: 'encrypt'
      /** `encryptionKey`: 32, 48 or 64 hex digits. */
      readonly key: string
      /** `encryptionAlgorithm`, such as `AES/GCM/NoPadding`. Default: that of the Tomcats' `version`. */
      readonly algorithm?: string | undefined
    }

/** A `<Member>` of server.xml. */
export interface TomcatStaticMember {
  readonly host: string
  readonly port: number
  /** 32 hex digits. Default: zeros, as in Tomcat. */
  readonly uniqueId?: string | undefined
}

/** What a server.xml says besides the options. */
export interface ServerXmlFacts {
  readonly sendOptions: number
  /** The route and the port of that Tomcat. */
  readonly jvmRoute: string | undefined
  readonly port: number
  /** What the operator should know, each with file and line. */
  readonly notes: readonly string[]
}

/** Options of `tomcatHome`. They must agree with the Tomcats' server.xml, from which `fromServerXml` reads them. */
export interface TomcatHomeOptions {
  /** The path of the web application, such as `/shop`. Empty for the root. */
  readonly context: string
  /** Its name in messages. Default: `localhost#` and the path, as for a `<Cluster>` in the Engine. In a Host it is the path alone. */
  readonly contextName?: string | undefined
  /** The version of the Tomcats, such as `10.1.60`. Required with encryption, whose format depends on it. */
  readonly version?: string | undefined
  readonly membership?: {
    /** `static`: StaticMembershipService. `staticInterceptor`: StaticMembershipInterceptor. Default `multicast`. */
    readonly service?: 'multicast' | 'static' | 'staticInterceptor'
    /** For DNSMembershipProvider, with `static` and in place of `members`: the name and the Tomcats' port, such as `shop:4000`. */
    readonly dns?: string
    /** All static members. This process must be one of them. */
    readonly members?: readonly TomcatStaticMember[]
    /** The multicast group. Default `228.0.0.4`. */
    readonly address?: string
    /** Default 45564. */
    readonly port?: number
    /** The address of the interface for multicast. Default: that of the receiver. */
    readonly bind?: string
    /** Default 1. */
    readonly ttl?: number
    /** Milliseconds between heartbeats. Default 500. */
    readonly frequency?: number
    /** After this many milliseconds of silence, writes do not wait for a member. Default 3,000. */
    readonly dropTime?: number
    /** Bytes as Latin-1 text. Default: that of the `domainFilter`, or none. */
    readonly domain?: string
  }
  /** Where this process listens for the other members. */
  readonly receiver?: {
    /** Default: the address of the cluster's own receiver. */
    readonly address?: string
    /** Default 4400, or with `dns` the port of the Tomcats. */
    readonly port?: number | string
    /** How many ports are tried, if the members are not static. Default 100. */
    readonly autoBind?: number
  }
  /** In the order of server.xml. Default: none. */
  readonly interceptors?: readonly TomcatInterceptor[]
  /** The session cookie of the Tomcats. Default: `JSESSIONID`, with the path of the context. */
  readonly cookie?: { readonly name?: string; readonly path?: string; readonly domain?: string }
  /**
   * The Java types of numbers, by attribute or by a path such as `cart.price`. For a map, it is the type of the keys. Default: the
   * type of the value that is replaced.
   */
  readonly types?: Readonly<Record<string, JavaNumberType>>
  /** Finds the user of a session that has no principal, such as `springPrincipal`. */
  readonly principalOf?: PrincipalOf | undefined
  /**
   * Set it when the last Tomcat is gone: new sessions are replicated as without this backend (`home`), and old ones go on. Default
   * false.
   */
  readonly leaving?: boolean
  /** How many milliseconds a request waits for a session that this member does not know. Default 250. */
  readonly catchUpMs?: number
  /** How many milliseconds a start waits for the sessions of one member. Default 60,000. */
  readonly stateTransferTimeoutMs?: number
  /** The largest message. A Tomcat sends all sessions in one, unless `sendAllSessions` is false. Default 512 MiB. */
  readonly maxMessageBytes?: number
  /** From `fromServerXml`. Its notes become one process warning. Default: none. */
  readonly serverXml?: ServerXmlFacts | undefined
}
