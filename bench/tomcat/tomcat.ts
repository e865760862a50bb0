import { missingTomcat, multicastXml, senderXml, TomcatProcess } from '../../examples/tomcat/tomcat-process.js'
import { type Bench, median, medianRows, pairedRatio, percentile, type Row, type Target } from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { peakMiB } from '../harness/peak-memory.js'
import { Worker } from '../harness/worker.js'
import type { LoadOrders } from '../http/http-load.js'
import type { TomcatOrders } from './tomcat-member.js'

const TOMCAT = { joins: 'Tomcat', beside: 'Tomcat' }
const NODE = { joins: 'Node', beside: 'Tomcat' }
const BACK = { joins: 'Tomcat', beside: 'Node' }
const WRITERS = 16
/** The median of short turns leaves out the pauses of the first Tomcat's garbage collector. */
const TURNS = 7

type Values = Row['values']

/** Measures a Node member of a Tomcat cluster, and a second Tomcat in its place. */
export const tomcat: Bench = {
  name: 'tomcat',
  title: 'A Node member of a Tomcat cluster, and a second Tomcat in its place',
  describe:
    'One member has 100,000 sessions of 1 KiB, and a new process joins. take-over: from its request for the sessions until ' +
    'it has them. start: from the start of the process. peak: its largest resident memory until then. The writes are ' +
    'requests to the first Tomcat, which waits for the new member (send option 6).',
  measures: [
    { key: 'takeOverMs', title: 'take-over', unit: 'ms', better: 'less' },
    { key: 'startMs', title: 'start', unit: 'ms', better: 'less' },
    { key: 'peakMiB', title: 'peak', unit: 'MiB', better: 'less' },
    { key: 'writeMs', title: '1 writer, p50', unit: 'ms', better: 'less' },
    { key: 'perSecond', title: `${WRITERS} writers`, unit: '1/s', better: 'more' },
  ],
  async run({ quick, passes, pickNumbers, progress }) {
    const note = missingTomcat(10)
    if (note !== undefined) return { rows: [{ labels: TOMCAT, values: {}, note }] }
    // With its defaults, a Tomcat cannot send so many sessions to anybody.
    const channel = multicastXml(loopbackGroup(1).multicastPort) + senderXml('timeout="60000" directBuffer="true"')
    const setUp = {
      major: 10,
      channel,
      contexts: ['/ROOT'],
      servlet: 'bench/tomcat/Counter.java',
      javaOptions: [],
    } as const
    const first = await TomcatProcess.prepare({ ...setUp, name: 'java1' })
    const second = await TomcatProcess.prepare({ ...setUp, name: 'java2' })
    const requests = quick ? 500 : 40_000
    const rows: Row[] = []
    try {
      await fill(await first.start(), pickNumbers('sessions')?.[0] ?? (quick ? 1_000 : 100_000))
      progress('tomcat: warming up')
      await withNode(first, () => writes(first, requests))
      for (let pass = 1; pass <= passes; pass++) {
        progress(`tomcat: pass ${pass}`)
        const started = await start(second, await fill(first))
        rows.push({ labels: TOMCAT, values: { ...started, ...(await writes(first, requests)) } })
        await second.stop('SIGTERM')
        await withNode(first, async joined => {
          rows.push({ labels: NODE, values: { ...joined, ...(await writes(first, requests)) } })
          // These come last, because the first Tomcat must stay warm for the others.
          for (let left = pass === passes ? passes : 0; left > 0; left--) {
            const sessions = await fill(first)
            await first.stop()
            rows.push({ labels: BACK, values: await start(first, sessions) })
          }
        })
      }
    } finally {
      await Promise.all([first.stop(), second.stop()])
    }
    return { rows: medianRows(rows), targets: targetsOf(rows), versions: { Tomcat: first.version } }
  },
}

function targetsOf(rows: readonly Row[]): Target[] {
  const target = (what: string, labels: Row['labels'], key: string, wanted: Target['wanted']): Target => ({
    what,
    wanted,
    unit: 'x',
    ...pairedRatio(rows, labels, TOMCAT, key),
  })
  return [
    target('time of the take-over, Node to Tomcat', NODE, 'takeOverMs', { atMost: 1.5 }),
    target('peak memory, Node to Tomcat', NODE, 'peakMiB', { atMost: 1 }),
    target('time of one write, with Node to with Tomcat', NODE, 'writeMs', { atMost: 1 }),
    target('writes per second, with Node to with Tomcat', NODE, 'perSecond', { atLeast: 1 }),
    target('start of a Tomcat, beside Node to beside Tomcat', BACK, 'startMs', { atMost: 1 }),
  ]
}

/** Adds sessions, and resolves with the number of all. */
async function fill({ httpPort }: TomcatProcess, more = 0): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${httpPort}/fill?${more}`, { headers: { connection: 'close' } })
  return Number(await response.text())
}

async function start(java: TomcatProcess, sessions: number): Promise<Values> {
  const startedAt = performance.now()
  const { log, pid } = await java.start()
  const takeOverMs = Number(/received in \[([\d,]+)\] ms/.exec(log)?.[1]?.replaceAll(',', ''))
  const values = { takeOverMs, startMs: performance.now() - startedAt, peakMiB: peakMiB(pid as number) }
  if ((await fill(java)) !== sessions) throw new Error(`The Tomcat lacks sessions:\n${log}`)
  return values
}

async function withNode(java: TomcatProcess, use: (joined: Values) => Promise<unknown>): Promise<void> {
  const startedAt = performance.now()
  const node = new Worker<TomcatOrders>('tomcat/tomcat-member.js')
  try {
    const { sessions, takeOverMs } = await node.ask('join', java.serverXml)
    const values = { takeOverMs, startMs: performance.now() - startedAt, peakMiB: peakMiB(node.pid as number) }
    if ((await fill(java)) !== sessions) throw new Error(`Node has only ${sessions} sessions:\n${java.log}`)
    await use(values)
    await node.ask('leave', undefined)
  } finally {
    await node.stop()
  }
}

async function writes({ httpPort }: TomcatProcess, requests: number): Promise<Values> {
  const load = new Worker<LoadOrders>('http/http-load.js')
  const run = async (connections: number, count: number) => {
    await load.ask('close', undefined)
    await load.ask('prepare', { ports: [httpPort], connections, sessions: connections })
    const result = await load.ask('run', { path: '/write', requests: count })
    if (result.wrong > 0) throw new Error(`${result.wrong} responses were wrong`)
    return result
  }
  try {
    // The new member compiles its code first.
    await run(WRITERS, requests)
    const rates: number[] = []
    while (rates.length < TURNS) rates.push(((requests / 10) * 1_000) / (await run(WRITERS, requests / 10)).elapsedMs)
    const { waits } = await run(1, requests / 10)
    return { perSecond: median(rates), writeMs: percentile(waits, 0.5) }
  } finally {
    await load.stop()
  }
}
