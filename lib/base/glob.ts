/**
 * Returns a test for a glob: `*` stands for any characters, `?` for one, and `\` makes the next one literal.
 *
 * It follows all possible matches at once, one bit for each (the bitap algorithm). So its time is linear in the text, whereas a regular
 * expression would backtrack at each `*`.
 */
export function globOf(pattern: string): (text: string) => boolean {
  const tokens = pattern.match(/\\.|./gsu) ?? []
  const length = tokens.filter(token => token !== '*').length
  const newBits = (): Int32Array => new Int32Array((length >>> 5) + 1)
  const mark = (bits: Int32Array, at: number): void => void (bits[at >>> 5]! |= 1 << at)
  // Bit n says that the first n characters of the pattern, without its stars, have matched.
  const [state, stars, wildcards] = [newBits(), newBits(), newBits()]
  const literals = new Map<string, Int32Array>()
  let at = 0
  for (const token of tokens) {
    if (token === '*') mark(stars, at)
    else if (token === '?') mark(wildcards, ++at)
    else {
      const character = token.replace(/^\\(?=.)/su, '')
      literals.set(character, literals.get(character) ?? newBits())
      mark(literals.get(character)!, ++at)
    }
  }
  return text => {
    state.fill(0)
    mark(state, 0)
    for (const character of text) {
      const equal = literals.get(character)
      let [carry, anyBit] = [0, 0]
      for (let word = 0; word < state.length; word++) {
        const bits = state[word]!
        anyBit |= state[word] =
          (((bits << 1) | carry) & (wildcards[word]! | (equal?.[word] ?? 0))) | (bits & stars[word]!)
        carry = bits >>> 31
      }
      if (anyBit === 0) return false
    }
    return (state[length >>> 5]! & (1 << length)) !== 0
  }
}

/** The text with which every match of a glob begins. */
export function literalStartOf(pattern: string): string {
  return (/^(?:\\.|[^*?])*/su.exec(pattern)?.[0] ?? '').replace(/\\(.)/gsu, '$1')
}
