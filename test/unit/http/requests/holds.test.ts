import { createServer, type ServerResponse } from 'node:http'
import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { holdResponse } from '../../../../lib/http/requests/respond/held-response.js'
import { beforeHeaders } from '../../../../lib/http/requests/respond/node-headers.js'
import { guarded, guardResponse, holdOutput } from '../../../../lib/http/stores/response-guard.js'
import { gate } from '../../../conformance/adapter-suite.js'
import { send } from '../../../simulation/http/memory-http.js'

const ORDERS = ['012', '021', '102', '120', '201', '210']

/** Each ends a response that has three holds, and returns the functions that release them. */
const WAYS: Record<string, (res: ServerResponse) => (() => void)[]> = {
  'three holds of an ended response': res => {
    const [first, ...others] = [holdResponse(res), holdResponse(res), holdResponse(res)]
    return [() => first(() => res.end('done')), ...others]
  },
  'three waits that begin while the end makes the headers': res => {
    const waits = [gate(), gate(), gate()]
    beforeHeaders(res, () => {
      for (const { opened } of waits) holdOutput(res, opened)
    })
    guardResponse(res, () => {})
    res.end('done')
    return waits.map(({ open }) => open)
  },
  'a write of a store, and two waits of a stream': res => {
    const waits = [gate(), gate()]
    const written = guarded({ countFailure: () => false }, [res], undefined)
    for (const { opened } of waits) holdOutput(res, opened)
    res.write('do')
    res.end('ne')
    return [() => written?.(), ...waits.map(({ open }) => open)]
  },
}

for (const [name, hold] of Object.entries(WAYS)) {
  test(`${name} can be released in any order, and the response leaves after the last`, async t => {
    for (const order of ORDERS) {
      let body: string | undefined
      const releases = await new Promise<(() => void)[]>(resolve => {
        const server = createServer((_, res) => resolve(hold(res)))
        send(server, '/', {}, response => void (body ??= response.body))
      })
      const bodies = []
      for (const at of order) {
        releases[Number(at)]!()
        await turn()
        bodies.push(body)
      }
      t.deepEqual(bodies, [undefined, undefined, 'done'], order)
    }
  })
}
