import cluster from 'node:cluster'
import { createAjpServer } from '../../lib/integrations/ajp/index.js'

/** Two workers that serve AJP. When both listen, it sends their ports to the parent process. */
if (cluster.isPrimary) {
  const ports: number[] = []
  cluster.on('message', (_worker, port: number) => {
    ports.push(port)
    if (ports.length === 2) process.send?.(ports)
  })
  cluster.fork()
  cluster.fork()
  process.on('disconnect', () => process.exit(0))
} else {
  const ajp = await createAjpServer((_req, res) => res.end(`worker ${cluster.worker?.id}`), { port: 0, secret: false })
  process.send?.(ajp.port)
}
