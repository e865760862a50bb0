import type { ExecutionContext } from 'ava'
import { freePorts } from '../../examples/demo/free-port.js'
import { multicastXml, TomcatProcess, type TomcatSetUp, TRIBES } from '../../examples/tomcat/tomcat-process.js'
import type { Cluster, Session } from '../../lib/index.js'
import { fromServerXml, type TomcatHomeOptions, tomcatHome } from '../../lib/integrations/tomcat/index.js'
import { loopbackGroup, multicastPort } from '../helpers/loopback-cluster.js'

export const KEY = '000102030405060708090a0b0c0d0e0f'
const NAMES = ['java1', 'java2', 'node1', 'node2']

/** How the members find each other. All but `plain` also have a domain, and pack and encrypt their messages. */
export type Wiring = 'plain' | 'multicast' | 'static' | 'staticInterceptor'

/** Starts Tomcats `java1` and `java2` and members `node1` and `node2` on demand. They end with the test. */
export interface MixedGroup {
  tomcat(name: string, more?: Partial<TomcatSetUp>): Promise<TomcatProcess>
  node(name: string, more?: Partial<TomcatHomeOptions>): Promise<Cluster>
}

export async function mixedGroup(t: ExecutionContext, major: 9 | 10, wiring: Wiring = 'plain'): Promise<MixedGroup> {
  const join = loopbackGroup(t)
  const port = multicastPort()
  const first = await freePorts(NAMES.length)
  const portOf = (name: string): number => first + NAMES.indexOf(name)
  const interceptor = (name: string, rest = '', content = ''): string =>
    `<Interceptor className="${TRIBES}.group.interceptors.${name}" ${rest}>${content}</Interceptor>`
  const membersXml = (own: string): string =>
    NAMES.map((name, at) => {
      const tag = name === own && wiring === 'staticInterceptor' ? 'LocalMember' : 'Member'
      return `<${tag} className="${TRIBES}.membership.StaticMember" host="127.0.0.1" port="${portOf(name)}"
        domain="shop" uniqueId="{${Array(16).fill(at + 1)}}"/>`
    }).join('')
  const chain = [
    interceptor('GzipInterceptor'),
    interceptor('FragmentationInterceptor', 'maxSize="500"'),
    interceptor('EncryptInterceptor', `encryptionKey="${KEY}"`),
    interceptor('TcpPingInterceptor'),
    interceptor('TcpFailureDetector'),
  ].join('')
  const filter = interceptor('DomainFilterInterceptor', 'domain="shop"')
  const channelOf = (name: string): string =>
    ({
      plain: multicastXml(port),
      multicast: multicastXml(port).replace('/>', ' domain="shop"/>') + chain + filter,
      static: `<Membership className="${TRIBES}.membership.StaticMembershipService">${membersXml(name)}</Membership>${chain}`,
      staticInterceptor: chain + interceptor('StaticMembershipInterceptor', '', membersXml(name)),
    })[wiring]
  let settings: TomcatHomeOptions = { context: '/shop', membership: { port } }
  return {
    async tomcat(name, more) {
      const cluster = `channelSendOptions="6" channelStartOptions="${wiring === 'staticInterceptor' ? 3 : 15}"`
      const tomcat = await TomcatProcess.prepare({
        major,
        name,
        tribesPort: portOf(name),
        channel: channelOf(name),
        cluster,
        ...more,
      })
      t.teardown(async () => {
        if (!t.passed) t.log(tomcat.log.replace(/^\tat .*\n/gm, ''))
        await tomcat.stop()
      })
      const { version, serverXml } = await tomcat.start()
      settings =
        wiring === 'plain' ? { ...settings, version } : await fromServerXml(serverXml, { context: '/shop', version })
      return tomcat
    },
    node(name, more) {
      const home = tomcatHome({
        ...settings,
        receiver: { port: portOf(name) },
        ...more,
        membership: { ...settings.membership, ...more?.membership },
      })
      // A Tomcat that has just started loads its classes first.
      return join(name, { sessions: { home, ackTimeoutMs: 20_000 } })
    },
  }
}

/** A client of the servlet `Shop`, whose session the test also opens in Node. */
export class Visitor {
  readonly cookieName: string = 'JSESSIONID'
  fullId = ''

  get id(): string {
    return this.fullId.replace(/\..*/, '')
  }

  /** What the servlet shows. It is empty without a session. */
  async java({ httpPort }: { httpPort: number }, path = '/', context = '/shop'): Promise<Record<string, string>> {
    const headers = { cookie: `${this.cookieName}=${this.fullId}`, connection: 'close' }
    const response = await fetch(`http://127.0.0.1:${httpPort}${context}${path}`, { headers })
    const text = await response.text()
    if (!response.ok) throw new Error(text)
    this.fullId =
      new RegExp(`${this.cookieName}=([^;]+)`).exec(response.headers.getSetCookie().reverse().join(';'))?.[1] ??
      this.fullId
    return Object.fromEntries([...text.matchAll(/^(.+?)=(.*)$/gm)].map(match => match.slice(1)))
  }

  /** Asking keeps the session from expiring. */
  async isGoneAt(tomcat: TomcatProcess): Promise<boolean> {
    // A request fails if its session ends while it runs.
    return await this.java(tomcat).then(
      shown => Object.keys(shown).length === 0,
      () => false,
    )
  }

  /** The attributes in Node. */
  at({ sessions }: Cluster): Record<string, unknown> | undefined {
    const session = sessions.find(this.id)
    return session && Object.fromEntries(session.entries())
  }

  /** Changes the session in Node, or begins it there. */
  async node({ sessions, name }: Cluster, change: (session: Session) => unknown): Promise<void> {
    const session = (this.id === undefined ? undefined : sessions.find(this.id)) ?? sessions.create({ deferred: true })
    const route = session.isNew ? `.${name}` : this.fullId.slice(this.id.length)
    await change(session)
    await sessions.commit(session)
    this.fullId = session.id + route
  }
}

/** The errors in the log of a Tomcat. */
export function errorsOf({ log }: TomcatProcess): string[] {
  return log.match(/^SEVERE .*(\n\S*Exception.*)?|^WARNING .*\n\S*Exception.*/gm) ?? []
}
