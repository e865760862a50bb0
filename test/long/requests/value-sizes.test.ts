import { createHash } from 'node:crypto'
import test, { type ExecutionContext } from 'ava'
import theirs from 'express-session'
import * as fc from 'fast-check'
import { APART_BYTES } from '../../../lib/channel/wire/hot-frames.js'
import { POOLED_BYTES_MAX } from '../../../lib/channel/wire/value-memory.js'
import { PART_BYTES, WHOLE_BYTES_MAX } from '../../../lib/replication/messages/fragments.js'
import { Browser, secret } from '../../conformance/adapter-suite.js'
import { type Handler, serveDropIn, serveWith } from '../../conformance/drop-in.js'
import { loopbackGroup } from '../../helpers/loopback-cluster.js'
import { SEED } from '../../helpers/seed.js'

/** The sizes in bytes at which values are compared, encoded, cached, allocated or sent in another way. */
const SMALL = [16, 24, 32, 128, 256, 512, POOLED_BYTES_MAX, 4_096, APART_BYTES, 16_384]
const LARGE = [32_768, PART_BYTES, 65_536, 262_144, WHOLE_BYTES_MAX]

/** A new length, or what else happens to an attribute. `edit` keeps its length. */
type Change = number | 'edit' | 'keep' | 'delete'

/** One request. It changes an object and a string. */
interface Step {
  readonly member: number
  readonly object: Change
  readonly text: Change
}

/** Responds with what the request found in the session. */
const handler: Handler = (req, bag) => {
  const data = bag as { object?: { mark: string; padding: string }; text?: string }
  const found = [data.object, data.text].map(value =>
    createHash('sha1')
      .update(JSON.stringify([value]))
      .digest('hex'),
  )
  const [, mark = '', object, text] = req.path.split('/')
  if (object === 'delete') delete data.object
  else if (object === 'edit') Object.assign(data.object ?? {}, { mark })
  else if (object !== 'keep') data.object = { mark, padding: mark.repeat(Number(object)) }
  if (text === 'delete') delete data.text
  else if (text !== 'keep') data.text = mark.repeat(text === 'edit' ? (data.text?.length ?? 0) : Number(text))
  return found
}

/** Returns a function that sends the requests of a new browser to both libraries, and compares the responses. */
async function comparison(t: ExecutionContext, members: number): Promise<(steps: readonly Step[]) => Promise<boolean>> {
  const start = loopbackGroup(t)
  const options = { sessions: { warnAttributeBytes: 2 * WHOLE_BYTES_MAX } }
  const ports: number[] = []
  while (ports.length < members)
    ports.push(await serveDropIn(t, { cluster: await start(`m${ports.length}`, options) }, handler))
  const control = await serveWith(t, theirs({ secret, resave: false, saveUninitialized: false }), handler)
  return async steps => {
    const [ours, other] = [new Browser(0), new Browser(control)]
    const reads = ports.map((_, member): Step => ({ member, object: 'keep', text: 'keep' }))
    for (const [at, { member, object, text }] of [...steps, ...reads].entries()) {
      const path = `/${at.toString(36)}/${object}/${text}`
      const [found, expected] = await Promise.all([ours.at(ports[member]!, path), other.get(path)])
      if (found.status !== 200 || found.text !== expected.text) return false
    }
    return true
  }
}

function stepAround(size: number, members: number): fc.Arbitrary<Step> {
  const change = fc.oneof(
    { weight: 2, arbitrary: fc.integer({ min: Math.max(0, size - 48), max: size + 8 }) },
    { weight: 3, arbitrary: fc.constantFrom(0.4, 0.8, 1.2, 1.5).map(factor => Math.round(factor * size)) },
    { weight: 4, arbitrary: fc.constant<Change>('edit') },
    { weight: 1, arbitrary: fc.constantFrom<Change>('keep', 'delete', ...SMALL) },
  )
  return fc.record({ member: fc.nat(members - 1), object: change, text: change })
}

for (const members of [1, 2]) {
  test(`values that grow and shrink are read back as with express-session, in a group of ${members}`, async t => {
    const isSame = await comparison(t, members)
    for (const size of [...SMALL, ...LARGE]) {
      const steps = fc.array(stepAround(size, members), { minLength: 16, maxLength: 16 })
      // The cache of decoded values ends at this size.
      const numRuns = size === POOLED_BYTES_MAX ? 10 : 1
      await t.notThrowsAsync(
        fc.assert(fc.property(steps, isSame), { seed: SEED + size, numRuns, plugins: [fc.unbiased()] }),
      )
    }
  })
}

test('an object that has shrunk below 2 KiB keeps its changes while a large string is written too', async t => {
  const isSame = await comparison(t, 1)
  const changes: Change[] = [0, 2_400, 1_800, 'edit', 'edit']
  t.true(await isSame(changes.map(object => ({ member: 0, object, text: 3_000 }))))
})
