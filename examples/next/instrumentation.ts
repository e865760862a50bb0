export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { getCluster } = await import('./session')
    getCluster.drainOnSignal()
    await getCluster()
  }
}
