import { fileURLToPath } from 'node:url'
import { accepted, checkNames, custom, isBlock, oneOf, pick } from '../../../base/options.js'
import { printable } from '../bytes.js'
import { settingsOf } from '../settings.js'
import type { ServerXmlFacts, TomcatHomeOptions } from '../tomcat-options.js'
import { channelOf, defined, sendOptionsOf } from './channel.js'
import { cookieOf, filesBeside, noteIds } from './context.js'
import { childOf, childrenOf, Reading } from './reading.js'
import { type Element, readXml } from './xml-file.js'

const SOCKET = `rxBufSize txBufSize udpRxBufSize udpTxBufSize udpPort directBuffer direct tcpNoDelay soKeepAlive ooBInline
  soReuseAddress soLingerOn soLingerTime soTrafficClass timeout`
const MEMBER = 'host port securePort udpPort domain uniqueId local payload'

/** The attributes that Tomcat has, besides `className`. */
const KNOWN = new Map(
  Object.entries({
    Cluster:
      'channelSendOptions channelStartOptions clusterName heartbeatBackgroundEnabled notifyLifecycleListenerOnFailure',
    Manager: `name notifyListenersOnReplication processExpiresFrequency secureRandomClass secureRandomProvider secureRandomAlgorithm
      recordAllActions enableStatistics expireSessionsOnShutdown maxActiveSessions notifySessionListenersOnReplication
      notifyContainerListenersOnReplication stateTransferTimeout sendAllSessions sendAllSessionsSize sendAllSessionsWaitTime
      sessionAttributeNameFilter sessionAttributeValueClassNameFilter stateTimestampDrop warnOnSessionAttributeFilterFailure
      notifyAttributeListenerOnUnchangedValue notifyBindingListenerOnUnchangedValue persistAuthentication persistAuthenticationNotes
      sessionActivityCheck sessionLastAccessAtStart mapSendOptions rpcTimeout terminateOnStartFailure accessTimeout`,
    Channel: 'name heartbeat heartbeatSleeptime optionCheck jmxEnabled jmxDomain jmxPrefix',
    Membership: `address port frequency dropTime bind ttl domain soTimeout recoveryEnabled recoveryCounter recoverySleepTime
      localLoopbackDisabled connectTimeout expirationTime rpcTimeout useThread pingInterval membershipProviderClassName`,
    Receiver: `${SOCKET} address host port autoBind securePort selectorTimeout maxThreads minThreads maxTasks minTasks maxIdleTime
      useBufferPool daemon`,
    Transport: `${SOCKET} keepAliveCount keepAliveTime maxRetryAttempts throwOnFailedAck poolSize maxWait`,
    Interceptor: `optionFlag domain logInterval expire maxSize alwaysSend maxQueueSize maxThreads maxSpareThreads keepAliveTime
      useDeepClone connectTimeout performSendTest performReadTest readTestTimeout removeSuspectsTimeout interval useThread staticOnly
      encryptionAlgorithm encryptionKey encryptionKeyString providerName replayWindowTime replayWindowMessageCount
      compressionMinSize statsEnabled`,
    Member: MEMBER,
    LocalMember: MEMBER,
  }).map(([element, names]) => [element, new Set(['className', ...names.split(/\s+/)])]),
)

/** Options of {@link fromServerXml}. */
export interface ServerXmlOptions extends Pick<TomcatHomeOptions, 'context' | 'version'> {
  /** The name of the Host that has the application. Default: the only one with a Cluster, or else the `defaultHost`. */
  readonly host?: string
  /** The values of placeholders, and `DNS_MEMBERSHIP_SERVICE_NAME`. The environment is not read, unless you pass `process.env` here. */
  readonly properties?: Readonly<Record<string, string | number | undefined>>
  /** The context.xml of the application. Needed if it has a Manager or changes the session cookie, and is not in `conf`. */
  readonly contextXml?: string | URL
  /** Where the Cluster stands. Required if the file has nothing but the `<Cluster>`. */
  readonly clusterIn?: 'Engine' | 'Host'
}

const FILE = custom<unknown>(
  undefined,
  'the path of a file',
  value => typeof value === 'string' || value instanceof URL,
)
const RULES = {
  host: custom<unknown>(undefined, 'the name of a Host', value => typeof value === 'string'),
  properties: custom<unknown>(undefined, 'an object', isBlock),
  contextXml: FILE,
  clusterIn: oneOf('Engine', 'Engine', 'Host'),
}

/** A Host and the Cluster that applies to it. */
interface Site {
  readonly name: string
  readonly engine?: Element
  readonly host?: Element
  readonly cluster: Element | undefined
  readonly isInEngine: boolean
}

/**
 * Reads the options of `tomcatHome` from the server.xml of any Tomcat of the cluster. The address and the route of that
 * Tomcat are not taken over.
 *
 * @throws {ServerXmlError} with file and line, if a file cannot be read or the cluster cannot be joined
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 */
export async function fromServerXml(
  file: string | URL,
  options: ServerXmlOptions,
): Promise<TomcatHomeOptions & { readonly serverXml: ServerXmlFacts }> {
  accepted(FILE, file, 'file')
  checkNames(options ?? {}, ['context', 'version', ...Object.keys(RULES)])
  pick(RULES, options ?? {})
  const { cookie } = settingsOf({ context: options?.context, version: options?.version })
  const { version, contextXml, properties = {} } = options
  const context = options.context.replace(/\/$/, '')
  const reading = new Reading(properties)
  const { name, engine, host, cluster, isInEngine } = siteOf(reading, await read(file), options)
  const inServerXml = childrenOf(host, 'Context').find(
    one => reading.text(one, 'path', false)?.replace(/\/$/, '') === context,
  )
  const beside = await filesBeside(
    reading,
    pathOf(file),
    reading.text(engine, 'name', false) ?? 'Catalina',
    name,
    context,
  )
  const application = inServerXml ?? (contextXml === undefined ? beside.own : await read(contextXml))
  // Tomcat reads server.xml before the defaults, and the application's own file after them.
  const defaults = reading.text(application, 'override', false) === 'true' ? [] : beside.defaults
  const contexts = (inServerXml === undefined ? [...defaults, application] : [inServerXml, ...defaults]).flatMap(
    one => one ?? [],
  )
  if (application !== undefined && application.name !== 'Context') reading.error(application, 'this is no context.xml')
  reading.className(cluster)
  noteUnknown(reading, cluster)
  checkManager(reading, cluster, application, defaults)
  noteUnused(reading, cluster, application)
  const result = {
    context,
    contextName: isInEngine ? `${name}#${context}` : context,
    ...defined({ version }),
    ...channelOf(reading, cluster, version),
    cookie: cookieOf(reading, contexts, beside.webXml, cookie),
    serverXml: {
      sendOptions: sendOptionsOf(reading, cluster),
      jvmRoute: reading.text(engine, 'jvmRoute', false),
      port: Number(reading.text(childOf(childOf(cluster, 'Channel'), 'Receiver'), 'port', false) ?? 4_000),
      notes: reading.notes,
    },
  }
  reading.finish()
  return result
}

function pathOf(file: string | URL): string {
  return file instanceof URL ? fileURLToPath(file) : file
}

function read(file: string | URL): Promise<Element> {
  return readXml(pathOf(file))
}

function siteOf(
  reading: Reading,
  root: Element,
  { host: wanted, clusterIn }: ServerXmlOptions,
): Site & { cluster: Element } {
  if (root.name === 'Cluster') {
    if (clusterIn === undefined)
      reading.stop(root, "the file has only a Cluster. Set the option clusterIn to 'Engine' or 'Host'")
    return { name: wanted?.toLowerCase() ?? 'localhost', cluster: root, isInEngine: clusterIn === 'Engine' }
  }
  const engines = childrenOf(root, 'Service').flatMap(service => childrenOf(service, 'Engine'))
  const all = engines.flatMap(engine =>
    childrenOf(engine, 'Host').map((host): Site => {
      const own = childOf(host, 'Cluster')
      const cluster = own ?? childOf(engine, 'Cluster')
      const name = reading.text(host, 'name', cluster !== undefined)?.toLowerCase() ?? ''
      return { name, engine, host, cluster, isInEngine: own === undefined }
    }),
  )
  const namesOf = (sites: Site[]): string => printable(sites.map(({ name }) => name).join(', '))
  if (all.length === 0) reading.stop(root, 'this is no server.xml, because it has no Host')
  const named = all.filter(({ name }) => name === (wanted?.toLowerCase() ?? name))
  if (named.length === 0) reading.stop(root, `the option host must be one of ${namesOf(all)}`)
  const sites = named.filter(({ cluster }) => cluster !== undefined)
  if (new Set(sites.map(({ cluster }) => cluster)).size > 1) {
    reading.stop(root, `there are several clusters. Set the option host to one of ${namesOf(sites)}`)
  }
  const site =
    sites.find(({ name, engine }) => name === reading.text(engine, 'defaultHost', false)?.toLowerCase()) ?? sites[0]
  if (site?.cluster !== undefined) return { ...site, cluster: site.cluster }
  const parent = named
    .flatMap(({ host, engine }) => [host, engine])
    .find(one => one?.comments.some(text => text.includes('<Cluster')))
  return reading.stop(
    parent ?? root,
    parent === undefined ? 'there is no Cluster' : 'there is no Cluster, except in a comment',
  )
}

function checkManager(
  reading: Reading,
  cluster: Element,
  application: Element | undefined,
  defaults: readonly Element[],
): void {
  const ofAll = defaults.map(one => childOf(one, 'Manager')).findLast(Boolean)
  const manager = childOf(application, 'Manager') ?? ofAll ?? childOf(cluster, 'Manager')
  if (manager === undefined) return
  noteIds(reading, manager)
  const name = reading.className(manager) ?? 'StandardManager'
  if (name !== 'DeltaManager' && manager === ofAll) {
    reading.note(
      manager,
      `With this ${name}, an application shares no sessions with Node, unless it has a DeltaManager of its own`,
    )
  } else if (name !== 'DeltaManager') {
    const hint =
      application === undefined ? '. If the application has a Manager of its own, set the option contextXml' : ''
    reading.error(manager, `${name} cannot be joined, only DeltaManager${hint}`)
  }
  const filter = reading.text(manager, 'sessionAttributeNameFilter', false)
  if (filter && !filter.includes('tribeline')) {
    reading.note(
      manager,
      `Tomcat passes on only the attributes ${printable(filter)}. The filter needs tribeline\\..* too`,
    )
  }
  if (reading.text(manager, 'sessionAttributeValueClassNameFilter', false)) {
    reading.note(
      manager,
      'Tomcat passes on only values of some classes. The filter must allow byte[] and what Node writes',
    )
  }
  if (reading.text(manager, 'expireSessionsOnShutdown', false) === 'true') {
    reading.note(manager, 'With expireSessionsOnShutdown, a Tomcat that stops logs everybody out')
  }
}

function noteUnused(reading: Reading, cluster: Element, application: Element | undefined): void {
  for (const deployer of childrenOf(cluster, 'Deployer')) reading.note(deployer, 'Node does not use the Deployer')
  for (const valve of childrenOf(cluster, 'Valve')) {
    if (valve.attributes['filter']) reading.note(valve, "Node does not use the valve's filter")
  }
  if (application !== undefined && reading.className(application) === 'ReplicatedContext') {
    reading.note(application, 'The attributes of ReplicatedContext are not shared with Node')
  }
}

/** Notes each attribute that may be misspelt, in this element and below it. */
function noteUnknown(reading: Reading, element: Element): void {
  const unknown = Object.keys(element.attributes).filter(name => KNOWN.get(element.name)?.has(name) === false)
  for (const name of unknown)
    reading.note(element, `${element.name} has the unknown attribute ${printable(name)}`, name)
  for (const child of element.children) noteUnknown(reading, child)
}
