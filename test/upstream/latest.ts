/** What the nightly job tests with the latest releases. `latest.js packages` prints arguments for npm, and `latest.js tests` for AVA. */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
const { dependencies, devDependencies } = JSON.parse(read('package.json'))
const versions: Record<string, string> = { ...dependencies, ...devDependencies }

/** No quick test uses `cluster-key-slot`. */
const OTHER_TESTS = ['test/redis/resharding']

interface Upstream {
  readonly name: string
  readonly packages: string[]
  /** The linked test files, without their ending. */
  readonly tests: string[]
}

const sections = read('.github/CONTRIBUTING.md').split(/^## /m)

/** The table of private details in CONTRIBUTING.md. */
export const UPSTREAMS: readonly Upstream[] = (sections.find(text => text.startsWith('Private details')) ?? '')
  .split('\n')
  .filter(line => line.startsWith('|'))
  .slice(2)
  .map(row => {
    const [, name = '', packages = '', , tests = ''] = row.split('|').map(cell => cell.trim())
    return {
      name,
      packages: packages === 'Node' ? [] : packages.split(', ').map(word => word.replaceAll('`', '')),
      tests: [...tests.matchAll(/\(\.\.\/(test\/[^)]+)\.test\.ts\)/g)].map(([, file = '']) => file),
    }
  })

/** An alias, such as `keyv6`, keeps its name, because the tests import that. */
function latestOf(name: string): string {
  const version = versions[name]
  if (version === undefined) throw new Error(`CONTRIBUTING.md names the package "${name}", but package.json does not`)
  return `${name}@${/^npm:.+@/.exec(version)?.[0] ?? ''}latest`
}

/** The arguments for `npm install`. */
export function latestPackages(): string[] {
  const listed = UPSTREAMS.flatMap(({ packages, tests }) => (tests.length > 0 ? packages : []))
  return [...new Set([...listed, ...Object.keys(dependencies)])].map(latestOf)
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const tests = [...new Set([...UPSTREAMS.flatMap(({ tests }) => tests), ...OTHER_TESTS])]
  const words = process.argv[2] === 'tests' ? tests.map(file => `dist/${file}.test.js`) : latestPackages()
  console.log(words.join(' '))
}
