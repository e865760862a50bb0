import { parseExpressionAt } from 'acorn'

const CALL = '/* @__PURE__ */ __name('
const FRAGMENT = {
  ecmaVersion: 'latest',
  sourceType: 'module',
  checkPrivateFields: false,
  allowSuperOutsideMethod: true,
}

/**
 * With `keepNames`, esbuild redefines the name of an arrow function each time that one is created, about ten times in a request.
 * This removes those calls below the top level. JavaScript names such a function after its variable or property anyway.
 */
export function withoutClosureNames(bundle) {
  let text = bundle
  // From the end, so that inner calls go first.
  for (let at = text.lastIndexOf(CALL); at !== -1; at = text.lastIndexOf(CALL, at - 1)) {
    const isNested = text[text.lastIndexOf('\n', at) + 1] === ' '
    const rest = text.slice(at + CALL.length)
    const [closure, name] = parseExpressionAt(rest, 0, FRAGMENT).expressions
    if (isNested && closure.type === 'ArrowFunctionExpression')
      text = `${text.slice(0, at)}(${rest.slice(0, closure.end)}${rest.slice(name.end)}`
  }
  return text
}
