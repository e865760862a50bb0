import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** Runs a program, and returns what it has printed. It may kill itself with `crash()`. */
export async function printed(library: string, code: string): Promise<string> {
  const program = `
    import { createCluster } from '${library}'
    const crash = () => process.kill(process.pid, 'SIGKILL')
    ${code}`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]).catch(error =>
    error.signal === 'SIGKILL' ? error : Promise.reject(error),
  )
  return stdout.trim()
}
