/** The error for an application that calls a constructor which takes the library's own parts. */
export function notFromFactory(name: string, call: string): TypeError {
  return new TypeError(`Do not call new ${name}(). Call ${call}`)
}
