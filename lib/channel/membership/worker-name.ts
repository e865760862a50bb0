/** Stands for the number of a process among those on its host. */
export const WORKER = '{worker}'

/**
 * A member's name, with the number of the process in place of `{worker}`. The number is the place of the port among those that
 * members try: 0 for the first one. So a process that replaces another gets its number, and with it its name.
 */
export function workerName(name: string, port: number, firstPort: number): string {
  return name.replace(WORKER, String(port - firstPort))
}
