import { printable } from '../bytes.js'
import type { Reading } from './reading.js'
import type { Element } from './xml-file.js'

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

/** Notes each attribute that may be misspelt, in this element and below it. */
export function noteUnknown(reading: Reading, element: Element): void {
  const unknown = Object.keys(element.attributes).filter(name => KNOWN.get(element.name)?.has(name) === false)
  for (const name of unknown)
    reading.note(element, `${element.name} has the unknown attribute ${printable(name)}`, name)
  for (const child of element.children) noteUnknown(reading, child)
}
