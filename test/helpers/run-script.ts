import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** Runs a module that has `createCluster`, until the process exits by itself. Rejects if it fails or keeps running. */
export function runScript(code: string, env: NodeJS.ProcessEnv): Promise<{ stdout: string; stderr: string }> {
  const script = `import { createCluster } from 'tribeline'\n${code}`
  return promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], {
    env: { ...process.env, ...env },
    timeout: 60_000,
    killSignal: 'SIGKILL',
  })
}

/** Writes a session without waiting, in one process, and returns what the next one reads. `setUp` defines `sessions`. */
export async function readAfterExit(setUp: string, mode = 'standalone'): Promise<string> {
  const alone = "membership: { service: 'static' }, receiver: { address: '127.0.0.1', port: 0 }"
  const run = (rest: string) =>
    runScript(`${setUp}\nconst cluster = await createCluster({ sessions, ${alone} })\n${rest}`, {
      TRIBELINE_MODE: mode,
    })
  await run("cluster.sessions.create({ id: 'pending', attributes: [['cart', 'tea']] })")
  const read = "await cluster.sessions.load?.('pending')\nconsole.log(cluster.sessions.find('pending')?.get('cart'))"
  return (await run(read)).stdout.trim()
}
