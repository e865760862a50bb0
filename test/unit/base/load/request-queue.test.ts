import { AsyncLocalStorage } from 'node:async_hooks'
import { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { setImmediate as settled } from 'node:timers/promises'
import test from 'ava'
import sinon from 'sinon'
import { QueueMap } from '../../../../lib/base/collections/queue-map.js'
import { type Lane, RequestQueue } from '../../../../lib/base/load/request-queue.js'
import { SimRandom } from '../../../../lib/testing/sim-random.js'
import { collectGarbage } from '../../../helpers/collect-garbage.js'
import { seeds } from '../../../helpers/seed.js'

/** An event loop in which only pages take time. */
class Loop {
  nowMs = 0
  idleMs = 0
  mayEngage = true
  overloads = 0
  prevented = 0
  turns = 0
  callbacks: (() => void)[] = []
  /** The requests that the next turn reads. */
  readonly input: (() => unknown)[] = []
  readonly queue = new RequestQueue({
    clock: {
      monotonic: () => this.nowMs,
      idleMs: () => this.idleMs,
      soon: run => this.callbacks.push(run),
      next: run => process.nextTick(run),
    },
    mayEngage: () => this.mayEngage,
    overloaded: () => this.overloads++,
    prevented: () => this.prevented++,
  })

  async page(lane: Lane = 'session'): Promise<void> {
    await this.queue.enter(lane)
    this.nowMs += 10
  }

  /** Each visitor asks for one page after the other, for as long as it stays. */
  crowd(visitors: number, stays = (): boolean => true, lane?: Lane): void {
    const visit = (): unknown => stays() && this.page(lane).then(() => this.input.push(visit))
    this.input.push(...Array.from({ length: visitors }, () => visit))
  }

  /** Returns the length of the longest turn. */
  async run(forMs: number, { announces = true, otherMs = 0 } = {}): Promise<number> {
    let longestMs = 0
    for (const untilMs = this.nowMs + forMs; this.nowMs < untilMs;) {
      if (this.input.length + this.callbacks.length === 0) {
        this.idleMs += untilMs - this.nowMs
        this.nowMs = untilMs
      }
      const beganMs = this.nowMs
      this.turns++
      this.nowMs += otherMs
      for (const request of this.input.splice(0)) {
        if (announces) this.queue.arrive({ headers: {} } as never)
        await settled(void request())
      }
      for (const run of this.callbacks.splice(0)) await settled(run())
      longestMs = Math.max(longestMs, this.nowMs - beganMs)
    }
    return longestMs
  }
}

test('below saturation, no request waits and no callback is scheduled', async t => {
  const loop = new Loop()
  for (let request = 0; request < 100; request++) {
    t.is(loop.queue.hold('limiter', 1), 1)
    t.is(loop.queue.enter('session'), undefined)
    t.is(loop.callbacks.length, 0)
    loop.nowMs += 95
    await loop.run(5)
  }
})

/** A request and then a message arrive in one turn. Returns which of them is handled first. */
async function firstOf(loop: Loop): Promise<string> {
  const order: string[] = []
  const request = (): unknown => loop.page().then(() => order.push('request'))
  loop.input.push(request, () => order.push('message'))
  await loop.run(100)
  return order[0]!
}

for (const turnMs of [40, 50, 100, 170, 200, 340, 400]) {
  const first = turnMs < 50 ? 'request' : 'message'
  test(`after a turn of ${turnMs} ms, the ${first} comes first`, async t => {
    const loop = new Loop()
    loop.input.push(...Array.from({ length: turnMs / 10 }, () => () => loop.page()))
    await loop.run(turnMs)
    t.is(await firstOf(loop), first)
  })
}

for (const calmMs of [0, 100, 500, 1_500, 2_100]) {
  const first = calmMs < 2_000 ? 'message' : 'request'
  test(`${calmMs} ms after a burst, the ${first} comes first`, async t => {
    const loop = new Loop()
    loop.input.push(...Array.from({ length: 12 }, () => () => loop.page()))
    await loop.run(120 + calmMs)
    t.is(loop.queue.arrive({ headers: {} } as never), calmMs < 2_000, 'whether the messages get extra time')
    t.is(await firstOf(loop), first)
  })
}

for (const pageMs of [2, 10, 25, 40]) {
  test(`at 70 % load with pages of ${pageMs} ms, hardly any request waits for a later turn`, async t => {
    for (const seed of seeds(1)) {
      const [loop, random] = [new Loop(), new SimRandom(seed)]
      let [waited, nextMs] = [0, 0]
      for (let request = 0; request < 5_000; request++) {
        loop.input.push(async () => {
          const { turns } = loop
          await loop.queue.enter('session')
          if (loop.turns > turns) waited++
          loop.nowMs += pageMs
        })
        nextMs -= (Math.log((random.uint32() + 1) / 2 ** 32) * pageMs) / 0.7
        await loop.run(nextMs - loop.nowMs)
      }
      t.true(waited < 250, `${waited} of 5,000`)
    }
  })
}

for (const visitors of [4, 10, 20, 30]) {
  test(`the turns of ${visitors} visitors keep their length, so that load shedding sees them`, async t => {
    const loop = new Loop()
    loop.crowd(visitors)
    await loop.run(5_000)
    t.deepEqual([await loop.run(2_000), loop.overloads], [10 * visitors, 0])
  })
}

for (const visitors of [60, 130, 1_000]) {
  test(`${visitors} visitors first get bounded turns and then short ones, in each peak`, async t => {
    const loop = new Loop()
    for (const peak of [1, 2]) {
      let stays = true
      loop.crowd(visitors, () => stays)
      t.is(await loop.run(3_000), 350)
      await loop.run(2_000)
      t.deepEqual([await loop.run(3_000), loop.overloads], [30, peak])
      t.true(loop.queue.waitMs > 500)
      stays = false
      await loop.run(15_000)
      t.deepEqual([loop.queue.waitMs, loop.queue.enter('session')], [0, undefined])
    }
  })
}

test('the turns stay long while the application sheds new requests', async t => {
  const loop = new Loop()
  loop.crowd(1_000, () => loop.nowMs < 2_000)
  await loop.run(8_000)
  t.deepEqual([await loop.run(1_000), loop.overloads], [350, 0])
})

test('jobs do not engage the queue of a process without requests', async t => {
  const loop = new Loop()
  loop.crowd(130, undefined, 'cache')
  t.deepEqual([await loop.run(6_000, { announces: false }), loop.overloads], [1_300, 0])
})

test('a queue that may not engage changes nothing, and says so', async t => {
  const loop = Object.assign(new Loop(), { mayEngage: false })
  loop.crowd(130)
  await loop.run(5_000)
  t.is(await loop.run(1_000), 1_300)
  t.true(loop.prevented > 0)
})

test('new requests keep their order and their context, whichever store they call', async t => {
  const loop = new Loop()
  const context = new AsyncLocalStorage<number>()
  const ids = Array.from({ length: 200 }, (_, id) => id)
  const served: unknown[] = []
  const visit = (lane: Lane): unknown => loop.page(lane).then(() => served.push(context.getStore()))
  for (const id of ids) loop.input.push(() => context.run(id, visit, id % 7 === 0 ? 'cache' : 'session'))
  await loop.run(3_000)
  context.disable()
  t.deepEqual(served, ids)
})

for (const [lane, announces] of [
  ['session', true],
  ['cache', true],
  ['session', false],
  ['limiter', false],
] as const) {
  test(`a page with 100 calls waits once behind a backlog at the ${lane}, ${announces ? 'with' : 'without'} node:http`, async t => {
    const loop = new Loop()
    loop.queue.engage()
    loop.crowd(400, undefined, lane)
    await loop.run(6_000, { announces })
    const timesMs: number[] = []
    loop.input.push(async () => {
      await loop.queue.enter(lane)
      timesMs.push(loop.nowMs)
      for (let call = 0; call < 50; call++) await loop.queue.hold('cache', Promise.resolve())
      timesMs.push(loop.nowMs)
      for (let call = 0; call < 50; call++) {
        await new Promise<void>(resolve => loop.callbacks.push(resolve))
        await loop.queue.hold('cache', 'after a query')
      }
      timesMs.push(loop.nowMs)
    })
    await loop.run(7_000, { announces })
    t.deepEqual([timesMs.length, timesMs[1]], [3, timesMs[0]])
  })
}

test('results that arrive together for separate requests continue in turns of 350 ms, once the queue is engaged', async t => {
  const loop = new Loop()
  const longestTurnMs = (): Promise<number> => {
    const reply = new Promise<void>(resolve => loop.callbacks.push(() => loop.input.push(resolve)))
    const page = (): unknown => Promise.resolve(loop.queue.hold('cache', reply)).then(() => (loop.nowMs += 10))
    loop.input.push(...Array.from({ length: 130 }, () => page))
    return loop.run(1_400)
  }
  // On a quiet member, all results continue before the first page has taken any time. Only that long turn engages the queue.
  await longestTurnMs()
  for (let burst = 0; burst < 3; burst++) t.is(await longestTurnMs(), 350)
})

test.serial('the queue keeps no finished request', async t => {
  // Discarded hash tables keep a lane's entries until a major garbage collection. The spy keeps them beyond that.
  const set = sinon.spy(QueueMap.prototype, 'set')
  t.teardown(() => set.restore())
  const loop = new Loop()
  loop.queue.engage()
  const requests = Array.from({ length: 20 }, () => {
    const request = new IncomingMessage(new Socket())
    new ServerResponse(request).assignSocket(request.socket)
    void loop.queue.enter('session', request)
    return new WeakRef(request)
  })
  await loop.run(100)
  // The spy also has an error for each call, whose stack keeps the callers.
  const entries = set.args
  set.resetHistory()
  await settled()
  collectGarbage()
  t.deepEqual([entries.length, requests.filter(request => request.deref() !== undefined).length], [20, 0])
})

test('work that bypasses the queue leaves it half of the time', async t => {
  const loop = new Loop()
  loop.crowd(130)
  await loop.run(6_000, { otherMs: 200 })
  t.deepEqual([await loop.run(2_000, { otherMs: 200 }), loop.overloads], [400, 1])
})

for (let otherMs = 100; otherMs <= 900; otherMs += 200) {
  test(`beside a job that blocks each turn for ${otherMs} ms, 200 cheap requests a turn cause no backlog`, async t => {
    const loop = new Loop()
    loop.queue.engage()
    let longestMs = 0
    for (let turn = 0; turn < 20; turn++) {
      loop.input.push(() => Array.from({ length: 200 }, () => loop.queue.enter('session')))
      await loop.run(1, { otherMs })
      if (turn >= 10) longestMs = Math.max(longestMs, loop.queue.waitMs)
    }
    t.true(longestMs <= otherMs, `${longestMs} ms`)
  })
}

test('a lane holds at most 10,000 requests', async t => {
  const { queue } = new Loop()
  const released: number[] = []
  queue.engage()
  for (let id = 0; id < 10_003; id++) void queue.enter('session')?.then(() => released.push(id))
  await settled()
  t.deepEqual(released, [0, 1, 2])
})

for (const [title, ahead, order] of [
  ['is not paused if it is released in the turn that has read it', 0, ['served']],
  ['is paused at the end of a turn that it outlasts', 40, ['paused', 'served']],
] as const) {
  test(`a request ${title}`, async t => {
    const loop = new Loop()
    const seen: string[] = []
    loop.queue.engage()
    loop.input.push(...Array.from({ length: ahead }, () => () => loop.page()), () => {
      void loop.page().then(() => seen.push('served'))
      loop.queue.beforeNextRead(loop.queue.arriving, () => seen.push('paused'))
      t.deepEqual(seen, [])
    })
    await loop.run(1)
    t.deepEqual(seen, order.slice(0, 1))
    await loop.run(1_000)
    t.deepEqual(seen, [...order])
  })
}

test('a request that was not just read is paused at once, because sockets can be read before its release', t => {
  const { queue } = new Loop()
  const [request, pause] = [new IncomingMessage(new Socket()), sinon.fake()]
  queue.engage()
  void queue.enter('session', request, true)
  queue.beforeNextRead(request, pause)
  t.is(pause.callCount, 1)
})
