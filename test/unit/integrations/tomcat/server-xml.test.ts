import { createHash } from 'node:crypto'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import test from 'ava'
import { fromServerXml, type ServerXmlOptions, tomcatHome } from '../../../../lib/integrations/tomcat/index.js'
import { dnsIdOf } from '../../../../lib/integrations/tomcat/tribes/dns-members.js'
import { testWith } from '../../../helpers/platform.js'
import { temporaryFolder } from '../../../helpers/temporary-folder.js'

const FOLDER = 'test/vectors/server-xml'
const KEY = '000102030405060708090a0b0c0d0e0f'
const MULTICAST = { service: 'multicast', address: '228.0.0.4', port: 45_564, frequency: 500, dropTime: 3_000 }
const read = (name: string, more: Partial<ServerXmlOptions> = {}) =>
  fromServerXml(resolve(FOLDER, name), { context: '/shop', ...more })
const idOf = (first: string, last: string): string => first + '0'.repeat(28) + last
const code = 'SERVER_XML'

test('a bare Cluster has the defaults, whatever a comment says', async t => {
  const { serverXml, ...options } = await read('1-comments.xml')
  t.deepEqual(options, {
    context: '/shop',
    contextName: 'localhost#/shop',
    membership: MULTICAST,
    interceptors: [],
    cookie: { name: 'JSESSIONID', path: '/shop' },
  })
  t.like(serverXml, { sendOptions: 8, jvmRoute: undefined, port: 4_000 })
  t.regex(String(serverXml.notes), /1-comments.xml:11: channelSendOptions is 8.*old values$/)
})

test('placeholders come from the properties', async t => {
  const properties = { number: 2, 'shop.port': ['$', '{other}'].join(''), other: 45_600, 'shop.key': KEY }
  const options = await read('2-placeholders.xml', { properties, version: '9.0.70' })
  t.like(options, {
    contextName: 'shop.example#/shop',
    membership: { ...MULTICAST, address: '228.0.0.9', port: 45_600, dropTime: 8_000 },
    serverXml: { sendOptions: 6, jvmRoute: 'java2', port: 4_102 },
  })
  t.deepEqual(options.interceptors, [{ type: 'gzip' }, { type: 'encrypt', key: KEY }])
  t.regex(String(options.serverXml.notes), /^[^,]*:10: Receiver has the unknown attribute selectTimeout$/)
  await t.throwsAsync(read('2-placeholders.xml', { properties }), { code, message: /:7: Option version must/ })
  await t.throwsAsync(read('2-placeholders.xml'), {
    code,
    message: /^.*:7: encryptionKey needs shop.key in the option properties$/,
  })
})

test('static members of an interceptor, in a Host', async t => {
  const { contextName, membership, interceptors, serverXml } = await read('3-static-host.xml')
  t.deepEqual([contextName, interceptors, serverXml.sendOptions], ['/shop', [{ type: 'staticMembership' }], 6])
  t.deepEqual(membership, {
    service: 'staticInterceptor',
    domain: 'café',
    members: [
      { host: '127.0.0.1', port: 4_101, uniqueId: idOf('07', '01') },
      { host: 'localhost', port: 4_102, uniqueId: idOf('07', '02') },
      { host: '127.0.0.3', port: 4_103, uniqueId: idOf('07', 'ff') },
    ],
  })
  t.regex(String(serverXml.notes), /Deployer.*filter.*outside of Channel.*<Member> for each Node process/)
})

test('entities are expanded', async t => {
  const { contextName, membership, serverXml } = await read('4-entities.xml')
  t.deepEqual([contextName, serverXml.sendOptions], ['localhost#/shop', 8])
  t.deepEqual(membership, {
    service: 'static',
    members: [1, 2].map(n => ({ host: `127.0.0.${n}`, port: 4_200, uniqueId: idOf('09', `0${n}`) })),
  })
})

test('the Manager of a Context wins', async t => {
  const file = '5-context-manager.xml'
  await t.throwsAsync(read(file), { code, message: /:8: BackupManager cannot be joined.*contextXml/ })
  const shop = await read(file, { contextXml: `${FOLDER}/5-context-manager.context.xml` })
  t.like(shop, { contextName: '/shop', cookie: { name: 'SHOPID', path: '/' } })
  t.regex(String(shop.serverXml.notes), /context.xml:2: .*user\|cart.*tribeline.*ReplicatedContext/)
  for (const context of ['', '/'])
    t.like(await read(file, { context }), { contextName: '', cookie: { name: 'FRONTID', path: '/' } })
})

test('a cluster that cannot be joined is refused with all reasons', async t => {
  const refused: [Partial<ServerXmlOptions>, RegExp][] = [
    [{}, /several clusters.*pods.example, old.example$/],
    [{ host: 'pods.example' }, /:8: membership through Kubernetes.*membershipProviderClassName="dns"/],
    [
      { host: 'OLD.example' },
      /^.*:17: .*example.shop.StampInterceptor is unknown.*\n.*:15: port still has @GROUP_PORT@.*$/,
    ],
    [{ host: 'plain.example' }, /:21: there is no Cluster, except in a comment/],
    [{ host: 'none' }, /host must be one of/],
  ]
  for (const [options, message] of refused) await t.throwsAsync(read('6-cannot-join.xml', options), { code, message })
})

testWith('symbolic links')('an entity cannot leave its folder through a symbolic link', async t => {
  const folder = temporaryFolder()
  const file = join(folder, 'server.xml')
  cpSync(`${FOLDER}/4-entities.xml`, file)
  symlinkSync(resolve(FOLDER, '4-entities.members.xml'), join(folder, '4-entities.members.xml'))
  await t.throwsAsync(read(file), { code, message: /is outside of/ })
})

test('a broken or boundless file gives an error without the key', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'server-xml-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'server.xml')
  cpSync(`${FOLDER}/4-entities.xml`, file)
  await t.throwsAsync(read(file), { code, message: /server.xml:14: cannot read 4-entities.members.xml/ })
  writeFileSync(join(folder, 'self.xml'), '&a;')
  const using = (entities: string): string => `<!DOCTYPE x [${entities}]><Cluster>&a;</Cluster>`
  const doubling = Array.from({ length: 25 }, (_, n) => `<!ENTITY a${n || ''} "&a${n + 1};&a${n + 1};">`).join('')
  const intercepting = (rest: string): string =>
    `<Cluster><Channel>\n<Interceptor className="org.apache.catalina.${rest}/></Channel></Cluster>`
  const refused: [string, RegExp][] = [
    ['', /server.xml:1: /],
    ['<a>'.repeat(50_000), /nested deeper/],
    [using('<!ENTITY a "&a;">'), /nested deeper/],
    [using('<!ENTITY a SYSTEM "self.xml">'), /nested deeper/],
    [using(`${doubling}<!ENTITY a25 "">`), /more than 1048576 bytes/],
    [intercepting(`EncryptInterceptor" encryptionKey=${KEY}`), /server.xml:2: /],
    [intercepting(`EncryptInterceptor" encryptionKey="${KEY}0"`), /:2: Option key must/],
    [intercepting('OrderInterceptor"'), /OrderInterceptor is not supported/],
    [intercepting('cluster.Any"'), /Tomcat 5/],
  ]
  for (const [text, message] of refused) {
    writeFileSync(file, text)
    t.notRegex((await t.throwsAsync(read(file, { clusterIn: 'Host' }), { code, message })).message, /00010203/)
  }
  writeFileSync(file, '\ufeff<Cluster/>', 'utf16le')
  await t.throwsAsync(read(file), { code, message: /clusterIn/ })
  t.is((await read(file, { clusterIn: 'Engine' })).contextName, 'localhost#/shop')
  const inLatin1 = (head: string): void => writeFileSync(file, `${head}<!-- café --><Cluster/>`, 'latin1')
  inLatin1('<?xml version="1.0" encoding="ISO-8859-1"?>')
  await t.notThrowsAsync(read(file, { clusterIn: 'Engine' }))
  for (const [head, encoding] of [
    ['', 'UTF-8'],
    ['<?xml version="1.0" encoding="unknown"?>', 'unknown'],
  ] as const) {
    inLatin1(head)
    await t.throwsAsync(read(file, { clusterIn: 'Engine' }), {
      code,
      message: new RegExp(`cannot be read as ${encoding}`),
    })
  }
})

test('membership by DNS needs its name, and the port of the Tomcats', async t => {
  const file = resolve('examples/kubernetes/tomcat-server.xml')
  await t.throwsAsync(read(file), {
    code,
    message: /:10: .*needs DNS_MEMBERSHIP_SERVICE_NAME in the option properties/,
  })
  const options = await read(file, {
    properties: { KUBERNETES_NAMESPACE: 'default', DNS_MEMBERSHIP_SERVICE_NAME: 'shop' },
  })
  t.deepEqual([options.membership, options.serverXml.notes], [{ service: 'static', dns: 'shop:4000' }, []])
  t.throws(() => tomcatHome({ ...options, receiver: { port: 4_400 } }), { message: /receiver.port must be 4000/ })
  t.is(dnsIdOf('127.0.0.21'), 'b8495da1d3ae0d499de2f15aa9a9ce58')
  t.is(dnsIdOf('fd00::1'), createHash('md5').update('fd00:0:0:0:0:0:0:1').digest('hex'))
})

test('the files beside server.xml are read in the order of Tomcat, or named in a note', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'conf-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'Catalina/localhost'), { recursive: true })
  cpSync('examples/kubernetes/tomcat-server.xml', join(folder, 'server.xml'))
  const after = (name: string, text: string) => {
    writeFileSync(join(folder, name), text)
    return read(join(folder, 'server.xml'), { properties: { KUBERNETES_NAMESPACE: 'shop' } })
  }
  const cookies = [
    [
      'web.xml',
      '<web-app><session-config><cookie-config><name> A </name><path>/</path></cookie-config></session-config></web-app>',
      'A',
    ],
    ['context.xml', '<Context sessionCookieName="B"/>', 'B'],
    ['Catalina/localhost/context.xml.default', '<Context sessionCookieName="C"/>', 'C'],
    ['Catalina/localhost/shop.xml', '<Context sessionCookieName="D"/>', 'D'],
  ] as const
  for (const [file, text, name] of cookies) t.deepEqual((await after(file, text)).cookie, { name, path: '/' })
  const manager = '<Manager className="org.apache.catalina.ha.session.DeltaManager">'
  const noted = [
    ['<Context><Manager pathname=""/></Context>', /StandardManager, an application shares no sessions/],
    [`<Context>${manager}<SessionIdGenerator sessionIdLength="4"/></Manager></Context>`, /sessionIdLength below 8/],
    [`<Context>${manager}<SessionIdGenerator className="shop.Ids"/></Manager></Context>`, /ids of shop.Ids only if/],
    ['<Context><CookieProcessor sameSiteCookies="None"/></Context>', /sameSite: 'none'/],
    ['<Context cookies="false"/>', /sets no session cookie/],
    ['<Context', /does not know its settings/],
  ] as const
  for (const [text, note] of noted) {
    const { notes } = (await after('context.xml', text)).serverXml
    t.regex(String(notes), /context.xml:1: /)
    t.regex(String(notes), note)
  }
})
