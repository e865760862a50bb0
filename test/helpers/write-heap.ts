/** A program that prints how many bytes of heap a small write takes, for each of many rounds. */
import type { Session } from '../../lib/index.js'
import { group, warmedUp, write } from './tapped-group.js'

const { writer, settle } = await group('heap', 2)
const { id } = await warmedUp(writer.cluster, settle)
const used: number[] = []
for (let round = 0; round < 160; round++) {
  const before = process.memoryUsage().heapUsed
  for (let n = 0; n < 500; n++) write(writer.cluster, writer.cluster.sessions.find(id) as Session, 64, n)
  used.push((process.memoryUsage().heapUsed - before) / 500)
  await settle()
}
console.log(JSON.stringify(used))
