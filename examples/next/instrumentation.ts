export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { getCluster } = await import('./session')
    getCluster.drainOnSignal()
    // After an error here, Next.js would fail every request. So the next request tries the join again.
    await getCluster().catch(console.error)
  }
}
