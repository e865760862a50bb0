const useCache = `${import.meta.dirname}/cache/use-cache.js`

export default {
  output: 'standalone',
  // It has native code, which cannot be bundled.
  serverExternalPackages: ['classic-level'],
  cacheHandler: `${import.meta.dirname}/cache/incremental.js`,
  cacheHandlers: { default: useCache, remote: useCache },
}
