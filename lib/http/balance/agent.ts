import type { Clock, Endpoint, Listener, Network } from '../../base/runtime/runtime.js'

/** HAProxy hangs up as soon as it has the response. Other clients get this long. */
const HANG_UP_MS = 1_000

/** Responds to HAProxy's `agent-check`: each connection gets one line, such as `75%`. */
export async function serveAgent(
  { clock, network }: { readonly clock: Clock; readonly network: Network },
  endpoint: Endpoint,
  percent: () => number,
): Promise<Listener> {
  return await network.listen(endpoint, stream => {
    const timer = clock.setTimer(HANG_UP_MS, () => stream.destroy())
    stream.write(new TextEncoder().encode(`${percent()}%\n`))
    stream.end()
    return { data: () => {}, closed: () => timer.cancel() }
  })
}
