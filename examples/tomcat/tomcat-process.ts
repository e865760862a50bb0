import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, delimiter, dirname, join } from 'node:path'
import { freePorts } from '../demo/free-port.js'
import { ServerProcess } from './server-process.js'

const JARS =
  'annotations-api api catalina catalina-ha coyote jaspic-api jni juli servlet-api tribes util util-scan el-api jsp-api'
/** For a quick start. A benchmark passes its own. */
export const QUICK: readonly string[] = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xmx512m']

/** The package of the classes of Tribes. */
export const TRIBES = 'org.apache.catalina.tribes'

/** How a Tomcat is set up. Strings with XML go into its server.xml. */
export interface TomcatSetUp {
  /** Of Debian's packages `libtomcat9-java` and `libtomcat10-java`. */
  readonly major: 9 | 10
  /** Its jvmRoute. */
  readonly name: string
  /** The content of `<Channel>` besides the receiver; see {@link multicastXml}. */
  readonly channel: string
  /** The attributes of `<Cluster>`. Default: send option 6. */
  readonly cluster?: string
  /** That of its receiver. Default: 127.0.0.1. */
  readonly address?: string
  /** Default: a free one. */
  readonly tribesPort?: number
  /** The source of the servlet, from the root of the repository. Default: `Shop.java` of this folder. */
  readonly servlet?: string
  /** Each has the servlet. Default: `/shop`. */
  readonly contexts?: readonly string[]
  readonly manager?: 'DeltaManager' | 'BackupManager'
  readonly inManager?: string
  /** Further files, by their paths in its base folder. */
  readonly files?: Readonly<Record<string, string>>
  readonly env?: NodeJS.ProcessEnv
  readonly javaOptions?: readonly string[]
}

/** Membership by multicast on the loopback interface. */
export function multicastXml(port: number): string {
  return `<Membership className="${TRIBES}.membership.McastService" bind="127.0.0.1" port="${port}"/>`
}

/** A sender whose `<Transport>` has these attributes. */
export function senderXml(attributes: string): string {
  return `<Sender className="${TRIBES}.transport.ReplicationTransmitter">
    <Transport className="${TRIBES}.transport.nio.PooledParallelSender" ${attributes}/>
  </Sender>`
}

/** A real Tomcat, in a temporary folder. */
export class TomcatProcess extends ServerProcess {
  readonly prefix = '/shop'
  readonly serverXml: string
  readonly #setUp: TomcatSetUp
  readonly #base = mkdtempSync(join(workFolder(), 'base-'))

  private constructor(setUp: TomcatSetUp, firstPort: number) {
    super(setUp.name, firstPort, setUp.tribesPort)
    this.#setUp = setUp
    this.serverXml = join(this.#base, 'conf/server.xml')
    write(this.serverXml, serverXml(setUp, this))
    write(
      join(this.#base, 'conf/tomcat-users.xml'),
      '<tomcat-users><user username="ann" password="password-of-ann" roles="buyer"/></tomcat-users>',
    )
    write(join(this.#base, 'conf/context.xml'), '<Context><JarScanner scanClassPath="false"/></Context>')
    write(join(this.#base, 'conf/catalina.properties'), 'common.loader=')
    for (const [path, text] of Object.entries(setUp.files ?? {})) write(join(this.#base, path), text)
    for (const context of setUp.contexts ?? ['/shop'])
      cpSync(application(setUp), join(this.#base, 'webapps', context), { recursive: true })
  }

  /** Writes its files. Call `start` next. */
  static async prepare(setUp: TomcatSetUp): Promise<TomcatProcess> {
    const missing = missingTomcat(setUp.major)
    if (missing !== undefined) throw new Error(missing)
    return new TomcatProcess(setUp, await freePorts(3))
  }

  /** Such as `10.1.60`. Known after the start. */
  get version(): string {
    return /Apache Tomcat\/([\d.]+)/.exec(this.log)?.[1] ?? ''
  }

  start(): Promise<this> {
    const { major, env, javaOptions = QUICK } = this.#setUp
    const properties = {
      'catalina.home': this.#base,
      'catalina.base': this.#base,
      // Otherwise multicast fails on the loopback interface.
      'java.net.preferIPv4Stack': true,
      'user.language': 'en',
      'java.util.logging.SimpleFormatter.format': '%4$s %5$s%6$s%n',
    }
    const opens = ['java.base/java.lang', 'java.base/java.io', 'java.rmi/sun.rmi.transport'].map(
      name => `--add-opens=${name}=ALL-UNNAMED`,
    )
    const defines = Object.entries(properties).map(([name, value]) => `-D${name}=${value}`)
    const main = ['-cp', classPath(major), 'org.apache.catalina.startup.Bootstrap', 'start']
    return this.run('java', [...javaOptions, ...opens, ...defines, ...main], 'Server startup in', env)
  }
}

let work: string | undefined

function workFolder(): string {
  if (work !== undefined) return work
  const folder = mkdtempSync(join(tmpdir(), 'tomcat-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  return (work = folder)
}

function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, text)
}

function classPath(major: number): string {
  return JARS.split(' ')
    .map(name => `/usr/share/java/tomcat${major}-${name}.jar`)
    .join(delimiter)
}

/** How to install this Tomcat. Undefined if it is there. */
export function missingTomcat(major: number): string | undefined {
  if (classPath(major).split(delimiter).every(existsSync)) return undefined
  return `Tomcat is not installed: apt-get install default-jdk-headless libtomcat${major}-java`
}

/** Compiles the web application once, and returns its folder. */
function application({ major, servlet = 'examples/tomcat/Shop.java' }: TomcatSetUp): string {
  const name = basename(servlet, '.java')
  const folder = join(workFolder(), name + major)
  if (existsSync(folder)) return folder
  const source = join(folder, `WEB-INF/classes/${name}.java`)
  const text = readFileSync(new URL(`../../../${servlet}`, import.meta.url), 'utf8')
  write(source, major < 10 ? text.replaceAll('jakarta.', 'javax.') : text)
  execFileSync('javac', [...QUICK.map(option => `-J${option}`), '-proc:none', '-cp', classPath(major), source])
  write(
    join(folder, 'WEB-INF/web.xml'),
    `<web-app version="4.0" metadata-complete="true">
  <distributable/>
  <servlet><servlet-name>shop</servlet-name><servlet-class>${name}</servlet-class></servlet>
  <servlet-mapping><servlet-name>shop</servlet-name><url-pattern>/</url-pattern></servlet-mapping>
  <security-role><role-name>buyer</role-name></security-role>
</web-app>`,
  )
  return folder
}

function serverXml(setUp: TomcatSetUp, { httpPort, ajpPort, tribesPort }: TomcatProcess): string {
  const {
    name,
    channel,
    cluster = 'channelSendOptions="6"',
    manager = 'DeltaManager',
    inManager = '',
    address = '127.0.0.1',
  } = setUp
  return `<Server port="-1">
  <Service name="Catalina">
    <Connector address="127.0.0.1" port="${httpPort}" maxKeepAliveRequests="-1"/>
    <Connector address="127.0.0.1" port="${ajpPort}" protocol="AJP/1.3" secretRequired="false" bindOnInit="false"/>
    <Engine name="Catalina" defaultHost="localhost" jvmRoute="${name}">
      <Realm className="org.apache.catalina.realm.MemoryRealm"/>
      <Cluster className="org.apache.catalina.ha.tcp.SimpleTcpCluster" ${cluster}>
        <Manager className="org.apache.catalina.ha.session.${manager}">${inManager}</Manager>
        <Channel className="${TRIBES}.group.GroupChannel">
          <Receiver className="${TRIBES}.transport.nio.NioReceiver" address="${address}" port="${tribesPort}" autoBind="1"/>
          ${channel}
        </Channel>
      </Cluster>
      <Host name="localhost" appBase="webapps" autoDeploy="false"/>
    </Engine>
  </Service>
</Server>
`
}
