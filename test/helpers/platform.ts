import { spawnSync } from 'node:child_process'
import test, { type Implementation } from 'ava'
import { MULTICAST_PROBLEM } from './loopback-cluster.js'

const onWindows = (reason: string): string | undefined => (process.platform === 'win32' ? reason : undefined)

/** What a test may need, and why this machine lacks it. */
const LACKING = {
  SIGSTOP: onWindows('Windows has no SIGSTOP'),
  SIGTERM: onWindows('Windows has no SIGTERM'),
  sh: onWindows('Windows has no POSIX shell'),
  ulimit: onWindows('Windows has no ulimit'),
  'file modes': onWindows('Windows has no file modes'),
  'symbolic links': onWindows('Windows needs a privilege for symbolic links'),
  multicast: MULTICAST_PROBLEM && `multicast does not work here (${MULTICAST_PROBLEM})`,
  get 'PID namespaces'() {
    return spawnSync('unshare', ['--pid', '--fork', 'true']).status === 0
      ? undefined
      : 'PID namespaces cannot be made here'
  },
} satisfies Record<Feature, unknown>

type Feature =
  'SIGSTOP' | 'SIGTERM' | 'sh' | 'ulimit' | 'file modes' | 'symbolic links' | 'multicast' | 'PID namespaces'

/** Declares a test of something that not every platform has. Where it is missing, AVA lists the test as skipped, with the reason. */
export function testWith(feature: Feature): (title: string, body: Implementation<[]>) => void {
  const reason = LACKING[feature]
  return (title, body) => (reason ? test.skip(`${title}: left out, because ${reason}`, body) : test(title, body))
}
