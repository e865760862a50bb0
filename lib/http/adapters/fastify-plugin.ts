/** Options that Fastify's `register` uses itself and still passes to the plugin. */
interface RegisterOptions {
  readonly prefix?: unknown
  readonly logLevel?: unknown
  readonly logSerializers?: unknown
}

/** A plugin's options without those of Fastify's `register`. */
export function ownOptions<Options extends object>(options: Options): Omit<Options, keyof RegisterOptions> {
  const {
    prefix: _prefix,
    logLevel: _logLevel,
    logSerializers: _logSerializers,
    ...own
  } = options as Options & RegisterOptions
  return own
}

/** Makes a plugin apply to the whole application, as the package fastify-plugin does. */
export function forWholeApplication(plugin: object, name: string): void {
  Object.assign(plugin, {
    [Symbol.for('skip-override')]: true,
    [Symbol.for('fastify.display-name')]: name,
    [Symbol.for('plugin-meta')]: { fastify: '>=3', name },
  })
}
