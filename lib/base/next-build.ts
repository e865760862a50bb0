/** Whether this process is `next build`, which loads the application's modules but must not join the group. */
export function isNextBuild(): boolean {
  return process.env['NEXT_PHASE'] === 'phase-production-build'
}
