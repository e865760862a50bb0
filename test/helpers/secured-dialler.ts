/** Dials a port of this host with a shared key, sends a text at once, and prints how the connection ended. */
import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'

const keys = [{ id: 'shared', key: new Uint8Array(32).fill(1) }]
const network = createNodeRuntime().network.secured({ keys, acceptsPlain: false, refused: () => {} })
const alive = setInterval(() => {}, 60_000)
const stream = network?.connect({ host: '127.0.0.1', port: Number(process.argv[2]) }, 5_000, {
  data: () => {},
  closed: end => {
    clearInterval(alive)
    console.log(end)
  },
})
stream?.write(new TextEncoder().encode('a session'))
