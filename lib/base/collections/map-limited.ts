/** Few enough for the smallest near cache that is useful, and for requests to be served meanwhile. */
const AT_ONCE = 32

/** Like `Promise.all(items.map(run))`, but only a few run at a time. After a rejection no further one starts. */
export async function mapLimited<T, R>(items: Iterable<T>, run: (item: T) => Promise<R>): Promise<R[]> {
  const all = [...items]
  const results: R[] = []
  for (let from = 0; from < all.length; from += AT_ONCE) {
    results.push(...(await Promise.all(all.slice(from, from + AT_ONCE).map(item => run(item)))))
  }
  return results
}
