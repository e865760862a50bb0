import { custom, type OptionRule } from '../../base/options.js'

/** Requests: all (`true`), none (`false`), those whose path matches, or those for which a function returns true. */
export type RequestTest<R> = boolean | RegExp | ((req: R) => boolean)

/** Checks an optional option of the type {@link RequestTest}. */
export const REQUEST_TEST: OptionRule<unknown> = custom<unknown>(
  undefined,
  'true, false, a pattern or a function',
  value => typeof value === 'boolean' || value instanceof RegExp || typeof value === 'function',
)

/** Whether `test` selects a request. `url`: its path, with or without the query. */
export function isNamed<R>(test: RequestTest<R>, url: string, req: R): boolean {
  if (typeof test === 'boolean') return test
  return typeof test === 'function' ? test(req) : matches(test, pathOf(url))
}

/** The path of a URL without its query. */
export function pathOf(url: string): string {
  const query = url.indexOf('?')
  return query === -1 ? url : url.slice(0, query)
}

/** Whether the path matches. Works also for patterns with the flags `g` or `y`, which remember where they stopped. */
export function matches(pattern: RegExp, path: string): boolean {
  pattern.lastIndex = 0
  return pattern.test(path)
}
