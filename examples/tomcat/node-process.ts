import { randomBytes } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../demo/free-port.js'
import { AJP_SECRET } from '../demo/protocol.js'
import { ServerProcess } from './server-process.js'

const PROGRAM = fileURLToPath(new URL('../../../examples/tomcat/server.mjs', import.meta.url))
const ENV = {
  AJP_SECRET,
  CLUSTER_GROUP: `shop-${randomBytes(6).toString('hex')}`,
  CLUSTER_SECRET: randomBytes(32).toString('base64'),
}

interface NodeSetUp {
  /** Default: a free one. */
  readonly tribesPort?: number
  readonly env?: NodeJS.ProcessEnv
}

/** Runs `server.mjs`. */
export class NodeProcess extends ServerProcess {
  readonly prefix = '/shop/node'
  readonly #serverXml: string
  readonly #env: NodeJS.ProcessEnv

  private constructor(name: string, serverXml: string, firstPort: number, { tribesPort, env }: NodeSetUp) {
    super(name, firstPort, tribesPort)
    this.#env = { ...ENV, ...env }
    this.#serverXml = serverXml
  }

  /** Chooses its ports. Call `start` next. */
  static async prepare(name: string, serverXml: string, setUp: NodeSetUp = {}): Promise<NodeProcess> {
    return new NodeProcess(name, serverXml, await freePorts(3), setUp)
  }

  start(): Promise<this> {
    const args = [PROGRAM, this.#serverXml, this.name, this.httpPort, this.ajpPort, this.tribesPort]
    return this.run(process.execPath, args.map(String), `${this.name}: http`, this.#env)
  }
}
