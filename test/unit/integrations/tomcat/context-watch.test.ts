import test from 'ava'
import type { Clock } from '../../../../lib/base/runtime/runtime.js'
import { ContextWatch } from '../../../../lib/integrations/tomcat/sessions/context-watch.js'
import type { SessionMessage } from '../../../../lib/integrations/tomcat/sessions/messages.js'
import type { Peer } from '../../../../lib/integrations/tomcat/tribes/peer.js'

/** The seconds, within ten minutes, at which a Tomcat is asked. It says something about the context at `heardAt`. */
function askedAt(bytes: number, heardAt: (second: number) => boolean = () => false): number[] {
  const asked: number[] = []
  let second = 0
  const watch = new ContextWatch({ monotonic: () => second * 1_000, wall: () => 0 } as Clock, '/shop')
  const peer = { knownSinceMs: 0, lane: () => ({ queuedBytes: 0, send: () => asked.push(second) }) } as unknown as Peer
  for (; second < 600; second++) {
    if (heardAt(second)) watch.note({ kind: 'delta' } as SessionMessage, peer)
    watch.tick([peer], bytes)
  }
  return asked
}

test('only a quiet Tomcat is asked for its context, and less often if its response is large', t => {
  t.deepEqual(askedAt(0).slice(0, 3), [31, 62, 93])
  t.deepEqual(
    askedAt(0, second => second % 20 === 0),
    [],
  )
  t.deepEqual(askedAt(10_000_000), [201, 402])
  t.deepEqual(askedAt(2 ** 26), [])
})
