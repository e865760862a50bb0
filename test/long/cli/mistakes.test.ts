import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { inProcess, listing, member, type Said, type Scene, server, simulated } from './mistake-scenes.js'

const SECRET = { secret: 'the secret of the running members' }
const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/certificates/${name}`, import.meta.url))
const TLS = { tls: { key: fixture('member.key'), cert: fixture('member.crt'), ca: fixture('authority.crt') } }
const FOLDER = mkdtempSync(join(tmpdir(), 'mistakes-'))
test.after.always(() => rmSync(FOLDER, { recursive: true }))

const httpServer = server(createHttpServer)
const httpsServer = server(() =>
  createHttpsServer({ key: readFileSync(fixture('stranger.key')), cert: readFileSync(fixture('stranger.crt')) }),
)
/** Redis does the same, because it waits for the end of a line. */
const silentServer = server(() => createServer(socket => socket.resume()))

interface Mistake {
  readonly scene: Scene
  /** Each matches a warning. Empty: there is none. */
  readonly warnings: readonly RegExp[]
  /** The reason and remedy of `/ready`, or `ready`. */
  readonly ready: RegExp
  /** The causes of `doctor --json`, and then its first line. */
  readonly doctor: RegExp
  /** A cause that the evidence rules out, so that no source may name it. */
  readonly never?: RegExp
}

const READY = /^ready$/
const REJECTED = /^rejected: Check that all members have the same secret, tls and group, .* another kind of server/
const TIMEOUT = /^handshake timeout: Check whether the port belongs to another kind of server, .*MTU.*overloaded/
const REFUSES = /^refused: \S+ refuses connections\. Check that a member runs .* firewall .* mode standalone or client/
const ALONE_REFUSED =
  /^ALONE: .* refuses connections\..* Check for .*stopped member; .*standalone or client; a firewall\. If .* set receiver\.address to it$/m
const CLOSES = /^secret: \S+ closes the connection without a response\. Check .* another kind of server, .* secret/
const CLIENT = /^ALONE: This process has the mode client, .* If this process is a server of a group, remove that mode/m
const STANDALONE =
  /^STANDALONE: .* ignores membership\.members .* remove that mode from TRIBELINE_MODE or the option mode/m

const MISTAKES: Record<string, Mistake> = {
  'no mistake': {
    scene: simulated(group => (group.options = SECRET)),
    warnings: [],
    ready: READY,
    doctor: /^: All is well: .* finds old\.$/,
  },
  'no mistake, but two members that start together on a busy host': {
    scene: simulated(async ({ sim }) => {
      // With this delay, the first tick of `old` falls into their handshake, so it reports that it is waiting.
      sim.network.setQuality({ maxDelayMs: 1 })
      sim.start('old')
      sim.start('new1')
      await sim.run(50)
      sim.pause('old')
      await sim.run(6_000)
      sim.resume('old')
    }),
    warnings: [
      /^WAITING: The member new1 .* from old \(which last reported that it is waiting too\)\. This is normal while .* busy host/m,
      /^WAITING: The member old has not started: it waits for a response from new1$/m,
    ],
    ready: READY,
    doctor: /^: All is well: .* finds old\.$/,
    never: /copying|the peers of/,
  },
  'a wrong secret': {
    scene: listing(member(SECRET), { secret: 'the secret of another environment' }),
    warnings: [
      /^REFUSED: The member new1 .* has another secret or group, or is not a member/m,
      /^NOT_READY: .* a listed address accepts connections, but the handshake fails/m,
    ],
    ready: REJECTED,
    doctor: /^secret: \S+ has another secret or group, or is not a member.* the same secret and the same group/,
  },
  'a missing secret': {
    scene: listing(member(SECRET)),
    warnings: [
      /^ALONE: The member new1 .* closes the connection\..* Check for another secret.*; another kind of server/m,
    ],
    ready: REJECTED,
    doctor: CLOSES,
  },
  'a secret where the others have certificates': {
    scene: listing(member(TLS), SECRET),
    warnings: [/^REFUSED: The member new1 .* shows a TLS certificate, .* or a member with the option tls/m],
    ready: REJECTED,
    doctor: /^secret: \S+ shows a TLS certificate, .* either all members and this command use certificates/,
  },
  'certificates where the others have a secret': {
    scene: listing(member(SECRET), TLS),
    warnings: [
      /^REFUSED: The member new1 .* does not accept this member's certificate, lacks the option tls, or is not a member/m,
    ],
    ready: REJECTED,
    doctor: /^secret: \S+ does not accept this member's certificate, lacks the option tls, or is not a member/,
  },
  'a wrong group': {
    scene: simulated(group => (group.faults = { options: { group: 'typo' } })),
    warnings: [/^ALONE: The member new1 .* belongs to another group/m],
    ready: REJECTED,
    doctor: /^group: The member at \S+ belongs to another group than "typo"/,
  },
  'nothing listens at the listed address': {
    scene: simulated(group => (group.optionsOf = { old: { receiver: { port: 5_000 } } })),
    warnings: [ALONE_REFUSED],
    ready: READY,
    doctor: REFUSES,
    never: /secret/,
  },
  'a name that does not exist': {
    scene: simulated(group => (group.faults = { dns: 'ENOTFOUND' })),
    warnings: [/^ALONE: .* shop:4000 cannot be looked up \(ENOTFOUND\)/m],
    ready: READY,
    doctor: /^dns: The name shop:4000 leads nowhere \(ENOTFOUND\)\. Correct the name/,
    never: /secret|firewall/,
  },
  'a DNS server that fails': {
    scene: simulated(group => (group.faults = { dns: 'EAI_AGAIN' })),
    warnings: [/^NOT_READY: .* a DNS lookup fails \(shop:4000\)/m],
    ready: /^dns failure: Repair the DNS/,
    doctor: /^dns: The lookup of shop:4000 fails \(EAI_AGAIN\)\. Check that this host reaches its DNS server/,
    never: /secret|leads nowhere/,
  },

  'a firewall that rejects connections': {
    scene: simulated(group => (group.faults = { hasFirewall: true })),
    warnings: [ALONE_REFUSED],
    ready: READY,
    doctor: REFUSES,
    never: /secret/,
  },
  'a firewall that drops packets': {
    scene: simulated(({ sim }) => sim.partition(['old'], ['new1'])),
    warnings: [
      /^WAITING: The member new1 .* waits for a response from 10\.0\.0\.\d:4000\. .*firewalls/m,
      /^ALONE: .* does not respond\..* Check for .*stopped member; a firewall/m,
    ],
    ready: READY,
    doctor:
      /^silent: \S+ does not respond\. Check that the host is up, that the address is right, and that the firewall/,
    never: /secret|accepts connections/,
  },
  'a firewall that rejects only the connections to this host': {
    scene: simulated(group => (group.faults = { refuses: ['old'] })),
    warnings: [/^NOT_READY: .* connections to an announced address fail \(new1 at .*firewall/m],
    ready: /^unreachable: .*receiver\.announce.*firewall/,
    doctor: /^apart: new1 \(port 4000\) reaches old, but is not known there.*receiver\.announce.*firewall/,
    never: /secret/,
  },
  'a firewall that lets only multicast pass': {
    scene: simulated(group => {
      group.options = { ...SECRET, membership: {} }
      group.faults = { hasFirewall: true }
    }),
    warnings: [/^NOT_READY: .* connections to an announced address fail \(old at .*firewall/m],
    ready: /^unreachable: .*receiver\.announce.*firewall/,
    doctor: /^refused: old is heard by multicast, but announces \S+, which refuses connections.*firewall/,
    never: /secret/,
  },

  'the port of an HTTP server, without a secret': {
    scene: listing(httpServer),
    warnings: [/^ALONE: .* speaks another protocol\..* Check for another kind of server/m],
    ready: READY,
    doctor: /^program: \S+ responds in another protocol, so it is another kind of server/,
    never: /secret/,
  },
  'the port of an HTTP server, with a secret': {
    scene: listing(httpServer, SECRET),
    warnings: [/^REFUSED: .* responds without TLS, so it is another kind of server/m],
    ready: REJECTED,
    doctor: /^program: \S+ responds without TLS, so it is another kind of server/,
    never: /has another .?secret/,
  },
  'the port of an HTTP server, with certificates': {
    scene: listing(httpServer, TLS),
    warnings: [/^REFUSED: .* responds without TLS, so it is another kind of server/m],
    ready: REJECTED,
    doctor: /^program: \S+ responds without TLS, so it is another kind of server/,
    never: /certificate/,
  },
  'the port of an HTTPS server, without a secret': {
    scene: listing(httpsServer),
    warnings: [/^ALONE: .* closes the connection\..* Check for another secret.*; another kind of server/m],
    ready: REJECTED,
    doctor: CLOSES,
    never: /wants a secret/,
  },
  'the port of an HTTPS server, with a secret': {
    scene: listing(httpsServer, SECRET),
    warnings: [
      /^REFUSED: .* shows a TLS certificate, so it is another kind of server, or a member with the option tls/m,
    ],
    ready: REJECTED,
    doctor: /^secret: \S+ shows a TLS certificate, so it is another kind of server, or a member with the option tls/,
    never: /has another .?secret/,
  },
  'the port of a server that stays silent, without a secret': {
    scene: listing(silentServer),
    warnings: [/^ALONE: .* does not respond\..* Check for .*another kind of server/m],
    ready: TIMEOUT,
    doctor: /^silent: \S+ accepts connections, but does not respond\. Check .* another kind of server, .* paused/,
    never: /secret|a peer is running/,
  },
  'the port of a server that stays silent, with a secret': {
    scene: listing(silentServer, SECRET),
    warnings: [/^NOT_READY: .* an address accepts connections, but the handshake times out/m],
    ready: TIMEOUT,
    doctor: /^silent: \S+ accepts connections, but does not respond\. Check .* another kind of server, .* paused/,
    never: /secret|a peer is running/,
  },

  'standalone mode on all servers, by the variable': {
    scene: inProcess({ TRIBELINE_MODE: 'standalone' }, {}),
    warnings: [STANDALONE],
    ready: READY,
    doctor: /^mode,refused: TRIBELINE_MODE is standalone in the environment of this command/,
  },
  'standalone mode on all servers, by the option and with persist': {
    scene: inProcess({}, { mode: 'standalone', persist: FOLDER }),
    warnings: [STANDALONE],
    ready: READY,
    doctor: REFUSES,
  },
  'standalone mode on all servers, with multicast': {
    scene: simulated(group => (group.options = { mode: 'standalone', membership: {} })),
    // Outside production, this is how applications are developed.
    warnings: [],
    ready: READY,
    doctor: /^nobody: No member was found by multicast .* the mode standalone .* the firewall pass multicast/,
  },
  'standalone mode on this server, by the variable': {
    scene: inProcess({ TRIBELINE_MODE: 'standalone' }, {}, member()),
    warnings: [STANDALONE],
    ready: READY,
    doctor: /^mode: TRIBELINE_MODE is standalone in the environment of this command/,
  },
  'standalone mode on this server, by the option': {
    scene: inProcess({}, { mode: 'standalone' }, member()),
    warnings: [STANDALONE],
    ready: READY,
    doctor: /^: All is well: .* finds old\. No member listens on \S+ If the application runs .* the mode standalone/,
  },
  'standalone mode on the other server': {
    scene: simulated(group => (group.optionsOf = { old: { mode: 'standalone' } })),
    warnings: [ALONE_REFUSED],
    ready: READY,
    doctor: REFUSES,
  },

  'client mode on all servers, by the variable': {
    scene: inProcess({ TRIBELINE_MODE: 'client' }, {}),
    warnings: [CLIENT],
    ready: READY,
    doctor: /^mode,refused: TRIBELINE_MODE is client in the environment of this command/,
  },
  'client mode on all servers, by the option': {
    scene: simulated(group => (group.options = { mode: 'client' })),
    warnings: [CLIENT, ALONE_REFUSED],
    ready: READY,
    doctor: REFUSES,
  },
  'client mode on all servers, with multicast': {
    scene: simulated(group => (group.options = { mode: 'client', membership: {} })),
    warnings: [CLIENT],
    ready: READY,
    doctor: /^nobody: No member was found .* except for clients, .* If these are servers, remove the mode client/,
  },
  'client mode on all servers, with partitioned sessions': {
    scene: simulated(group => (group.options = { mode: 'client', membership: {} }), 'backup'),
    warnings: [CLIENT, /^NOT_READY: .* \(sessions\.weight 0, or the mode client\)/m],
    ready: /^no session server: .* not in the mode client/,
    doctor: /^nobody: No member was found .* except for clients/,
  },
}

function readyText(body: string): string {
  const { reason, remedy } = JSON.parse(body) as { readonly reason?: string; readonly remedy?: string }
  return reason === undefined ? 'ready' : `${reason}: ${remedy}`
}

function doctorText(output: string): string {
  const { findings, summary } = JSON.parse(output) as {
    readonly findings: readonly { readonly cause: string }[]
    readonly summary: string
  }
  return `${findings.map(({ cause }) => cause).join()}: ${summary}`
}

for (const [title, { scene, warnings, ready, doctor, never }] of Object.entries(MISTAKES)) {
  // Serial, because the newest logger gets the warnings of the process.
  test.serial(`what the warnings, /ready and the doctor say about ${title}`, async t => {
    const isFinal = (now: Omit<Said, 'doctor'>): boolean =>
      warnings.every(one => one.test(now.warnings)) && ready.test(readyText(now.ready))
    const said = await scene(t, isFinal)
    if (warnings.length === 0) t.is(said.warnings, '')
    for (const warning of warnings) t.regex(said.warnings, warning)
    t.regex(readyText(said.ready), ready)
    t.regex(doctorText(said.doctor), doctor)
    if (never !== undefined) t.notRegex(Object.values(said).join('\n'), never)
  })
}
