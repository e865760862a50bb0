import test from 'ava'
import * as fc from 'fast-check'
import { IdIndex } from '../../../../lib/sessions/session/id-index.js'

const RECORDS = Array.from({ length: 6 }, (_, n) => `${'ab'.repeat(16)}#${n + 1}`)
const IDS = ['first', 'second', 'ünicode ✓', 'x'.repeat(512)]

/** Of all records with an id, the one that the index shows: the first, unless a later one comes before it. */
class Model {
  readonly ids = new Map<string, string>()
  readonly shown = new Map<string, string>()

  claim(key: string, id: string): string | undefined {
    if (this.ids.get(key) === id) return undefined
    this.release(key)
    this.ids.set(key, id)
    const holder = this.shown.get(id)
    if (holder !== undefined && !precedes(key, holder)) return key
    this.shown.set(id, key)
    return holder
  }

  release(key: string): void {
    const id = this.ids.get(key)
    this.ids.delete(key)
    if (id === undefined || this.shown.get(id) !== key) return
    const [best] = this.claimants(id).sort((a, b) => (precedes(a, b) ? -1 : 1))
    if (best === undefined) this.shown.delete(id)
    else this.shown.set(id, best)
  }

  claimants(id: string): string[] {
    return [...this.ids].filter(([, one]) => one === id).map(([key]) => key)
  }
}

function precedes(a: string, b: string): boolean {
  return a > b
}

test('the index behaves like Maps, whichever records share an id', async t => {
  const step = fc.record({ key: fc.constantFrom(...RECORDS), id: fc.constantFrom(...IDS), claims: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), fc.integer(), (steps, seed) => {
      const index = new IdIndex(precedes, seed)
      const model = new Model()
      for (const { key, id, claims } of steps) {
        if (claims) t.is(index.claim(key, id), model.claim(key, id))
        else {
          index.release(key)
          model.release(key)
        }
        t.is(index.size, model.shown.size)
        for (const one of RECORDS) {
          const itsId = model.ids.get(one)
          t.is(index.id(one), itsId)
          t.is(index.shows(one), itsId !== undefined && model.shown.get(itsId) === one)
        }
        for (const one of IDS) {
          t.is(index.key(one), model.shown.get(one))
          t.deepEqual(index.claimants(one).sort(), model.claimants(one).sort())
          t.is(index.claimants(one)[0], model.shown.get(one))
        }
        t.deepEqual([...index.ids()].sort(), [...model.shown.keys()].sort())
      }
    }),
  )
})
