import { execFile } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import ts from 'typescript'

/** The package as its users meet it: by name, through its own `exports`, from ESM, CommonJS and the type checker. */

const root = process.cwd()
const { name: packageName, exports: entries } = JSON.parse(readFileSync('package.json', 'utf8')) as {
  readonly name: string
  readonly exports: Readonly<Record<string, string | { readonly types: string; readonly default: string }>>
}
const modules = Object.entries(entries).flatMap(([entry, target]) =>
  typeof target === 'string' ? [] : [{ specifier: packageName + entry.slice(1), ...target }],
)

/** Runs a script in the root of the package, where its own name leads to itself. */
async function run(kind: 'module' | 'commonjs', code: string, flags: readonly string[] = []): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, `--input-type=${kind}`, '--eval', code], {
    cwd: root,
  })
  return stdout
}

/** Next.js is not installed here. The example for Next.js loads this module. */
const NEEDS_NEXT = `${packageName}/next`

test('without Next.js, its adapter names the missing package', async t => {
  await t.throwsAsync(run('module', `await import('${NEEDS_NEXT}')`), { message: /Cannot find package 'next'/ })
})

test('import and require give the same modules, with the same classes', async t => {
  const loadable = modules.filter(({ specifier }) => specifier !== NEEDS_NEXT)
  const specifiers = JSON.stringify(loadable.map(({ specifier }) => specifier))
  const names = (load: string): string => `
    const main = async () => {
      const names = {}
      for (const specifier of ${specifiers}) {
        names[specifier] = Object.keys(${load}(specifier)).filter(name => !/^(__esModule|default|module.exports)$/.test(name)).sort()
      }
      process.stdout.write(JSON.stringify(names))
    }
    main()`
  const imported = JSON.parse(await run('module', names('await import'))) as Record<string, string[]>
  const required = JSON.parse(await run('commonjs', names('require'))) as Record<string, string[]>
  t.deepEqual(required, imported)
  for (const { specifier } of loadable) t.true((imported[specifier]?.length ?? 0) > 0, specifier)
  const same = await run(
    'commonjs',
    `const { TribelineError } = require('${packageName}')
    import('${packageName}').then(other => process.stdout.write(String(other.TribelineError === TribelineError)))`,
  )
  t.is(same, 'true')
})

test('every exported error class accepts the errors of another copy of the library', async t => {
  const results: Record<string, boolean> = {}
  for (const { specifier, types } of modules.filter(({ specifier }) => specifier !== NEEDS_NEXT)) {
    // The bundle, and the files that it was made from.
    const [one, other] = [await import(specifier), await import(path.resolve(types.replace(/d\.ts$/, 'js')))]
    for (const [name, Class] of Object.entries<{ prototype?: object }>(one))
      if (Class?.prototype instanceof Error)
        results[name] = Class !== other[name] && Object.create(Class.prototype) instanceof other[name]
  }
  t.like(results, { TribelineError: true, TomcatJoinError: true })
  t.deepEqual(
    Object.keys(results).filter(name => !results[name]),
    [],
  )
})

for (const flags of [[], ['--no-experimental-require-module']]) {
  test(`the file in a stack trace is named after the part of the library that threw, with flags [${flags}]`, async t => {
    const code = `require('${packageName}/disk').diskStorage({ path: 7 })`
    const { stderr } = await t.throwsAsync<Error & { stderr: string }>(run('commonjs', code, flags))
    t.regex(stderr, /at .*dist\/(esm|cjs)\/storage-disk[\w-]*\.c?js:/)
    t.deepEqual(
      ['esm', 'cjs']
        .flatMap(folder => readdirSync(`dist/${folder}`))
        .filter(name => !/^(?!chunk)[a-z][a-z\d+.-]*$/.test(name)),
      [],
    )
  })
}

test('tribeline/express-session loads neither express-session nor Express', async t => {
  const loaded = await run(
    'commonjs',
    `const session = require('${packageName}/express-session')
    process.stdout.write(typeof session + Object.keys(require.cache).filter(file => /node_modules.express/.test(file)))`,
  )
  t.is(loaded, 'function')
})

for (const flags of [[], ['--no-experimental-require-module']]) {
  test(`require gives the session function, also as .default, with flags [${flags}]`, async t => {
    const code = `const session = require('${packageName}/express-session')
      console.log(typeof session, session.default === session)`
    t.is(await run('commonjs', code, flags), 'function true\n')
  })
}

test('the file that require resolves has the named exports, if it is imported', async t => {
  const specifier = `${packageName}/express-session`
  const code = `import(require.resolve('${specifier}')).then(all => console.log(Object.keys(all).join()))`
  const found = (await run('commonjs', code)).trim().split(',')
  for (const name of Object.keys(await import(specifier)))
    t.true(name === 'module.exports' || found.includes(name), name)
})

test('each CommonJS entry point has the names of its ES module, and loads only its own peers', async t => {
  const peers: Readonly<Record<string, string[]>> = {
    express: ['express-session'],
    disk: ['classic-level'],
    'rate-limiter-flexible': ['rate-limiter-flexible'],
    'socket.io': ['socket.io-adapter'],
  }
  for (const { specifier } of modules.filter(({ specifier }) => specifier !== NEEDS_NEXT)) {
    const code = `const names = Object.keys(require('${specifier}')).sort()
      const isLoaded = peer => Object.keys(require.cache).some(file => file.includes('/node_modules/' + peer + '/'))
      console.log(JSON.stringify([names, Object.keys(require('./package.json').peerDependencies).filter(isLoaded)]))`
    const names = Object.keys(await import(specifier)).filter(name => name !== 'module.exports')
    const found: unknown = JSON.parse(await run('commonjs', code, ['--no-experimental-require-module']))
    t.deepEqual(found, [names, peers[path.basename(specifier)] ?? []], specifier)
  }
})

test('the types of tribeline/express-session follow SessionData', t => {
  const program = (value: string): string => `
    import express from 'express'
    import session, { type SessionOptions } from '${packageName}/express-session'
    declare module 'express-session' { interface SessionData { visits: number } }
    declare const cluster: SessionOptions['cluster']
    export const named: [session.SessionOptions, session.SessionData['visits']] = [{ cluster }, 1]
    express().use(session({ cluster, genid: req => req.path })).get('/', req => { req.session.visits = ${value} })`
  const problems = check({ 'shop.mts': program('1'), 'shop.cts': program('1'), 'bad.mts': program('req.sessionID') })
  t.is(problems.length, 1, problems.join('\n'))
  t.regex(problems[0] ?? '', /bad\.mts.*'string' is not assignable/)
})

test('an attribute may have the name of an internal member, and any type', t => {
  const program = `import type { RequestSession } from '${packageName}/http'
    export const use = (session: RequestSession) => (session.key = session.end = { user: 'ann' })`
  t.deepEqual(check({ 'attributes.mts': program }), [])
})

test('files that the package does not export cannot be imported', async t => {
  const error = await t.throwsAsync(run('module', `await import('${packageName}/dist/lib/cluster/cluster.js')`))
  t.regex(error?.message ?? '', /ERR_PACKAGE_PATH_NOT_EXPORTED/)
  t.is((await run('commonjs', `process.stdout.write(require('${packageName}/package.json').name)`)).trim(), packageName)
})

test('the types check from an ES module and from a CommonJS one', t => {
  const use = `
    const options: ClusterOptions = { name: 'a', sessions: { copies: 'all' } }
    export async function use(): Promise<number> {
      const cluster = await createCluster(options)
      const stats: ReplicatedMapStats = cluster.map<number>('m').stats()
      return stats.undecodable
    }
  `
  const types = `import type { ClusterOptions, ReplicatedMapStats } from '${packageName}'\n`
  const problems = check({
    'esm.mts': `${types}import { createCluster } from '${packageName}'\n${use}`,
    'cjs.cts': `${types}import { createCluster } from '${packageName}'\n${use}`,
    'wrong.mts': `import type { NoSuchType } from '${packageName}'\nexport type X = NoSuchType\n`,
  })
  t.is(problems.length, 1, problems.join('\n'))
  t.regex(problems[0] ?? '', /wrong\.mts.*NoSuchType/)
})

test('the types are found by a project that `tsc --init` of TypeScript 5 made', t => {
  const options = { module: ts.ModuleKind.CommonJS, moduleResolution: 2 satisfies ts.ModuleResolutionKind.Node10 }
  for (const { specifier, types } of modules) {
    // As installed: there no name leads to the package itself.
    const installed = '/app/node_modules'
    const real = (file: string): string => file.replace(`${installed}/${packageName}`, root)
    const { resolvedModule } = ts.resolveModuleName(specifier, '/app/index.ts', options, {
      fileExists: file => file.startsWith(installed) && existsSync(real(file)),
      readFile: file => readFileSync(real(file), 'utf8'),
    })
    const expected = specifier.endsWith('/express-session') ? 'dist/cjs/express-session.d.cts' : types
    t.is(resolvedModule?.resolvedFileName, path.join(installed, packageName, expected), specifier)
  }
})

test('bundlers and test runners can turn it into CommonJS', t => {
  const built = fileURLToPath(new URL('../../../lib/', import.meta.url))
  const files = readdirSync(built, { recursive: true, encoding: 'utf8' }).filter(file => file.endsWith('.js'))
  t.true(files.length > modules.length)
  // There it has no value, or is an error of syntax.
  t.deepEqual(
    files.filter(file => /\bimport\.meta\b/.test(readFileSync(path.join(built, file), 'utf8'))),
    [],
  )
})

for (const exactOptionalPropertyTypes of [true, false]) {
  const title = exactOptionalPropertyTypes ? 'with' : 'without'
  test(`our declarations have no error of their own, ${title} exactOptionalPropertyTypes`, t => {
    const built = fileURLToPath(new URL('../../../lib/', import.meta.url))
    const files = modules.map(({ types }) => path.join(built, '../..', types))
    const options: ts.CompilerOptions = { ...OPTIONS, exactOptionalPropertyTypes, skipLibCheck: false }
    const program = ts.createProgram(files, options, compilerHost(options))
    const ours = program.getSourceFiles().filter(({ fileName }) => path.normalize(fileName).startsWith(built))
    t.true(ours.length > files.length)
    t.deepEqual(ours.flatMap(source => program.getSemanticDiagnostics(source)).map(said), [])
  })
}

test('the package has exactly the declaration files that its entry points reach', t => {
  const files = modules.map(({ types }) => path.resolve(types))
  const reached = ts
    .createProgram(files, OPTIONS, compilerHost(OPTIONS))
    .getSourceFiles()
    .map(({ fileName }) => path.relative(root, fileName).replaceAll(path.sep, '/'))
  const ignored = new Set(readFileSync('dist/lib/.npmignore', 'utf8').split('\n'))
  const packed = readdirSync('dist/lib', { recursive: true, encoding: 'utf8' })
    .map(file => `/${file.replaceAll(path.sep, '/')}`)
    .filter(file => file.endsWith('.d.ts') && !ignored.has(file))
  t.deepEqual(packed.map(file => `dist/lib${file}`).sort(), reached.filter(file => file.startsWith('dist/lib/')).sort())
})

const OPTIONS: ts.CompilerOptions = {
  module: ts.ModuleKind.NodeNext,
  moduleResolution: ts.ModuleResolutionKind.NodeNext,
  target: ts.ScriptTarget.ES2023,
  lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
  types: ['node'],
  strict: true,
  noEmit: true,
}

function said({ file, messageText }: ts.Diagnostic): string {
  return `${path.basename(file?.fileName ?? '')}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`
}

const parsed = new Map<string, ts.SourceFile | undefined>()

/** Parses each file once for all programs, because that takes most of their time. */
function compilerHost(options: ts.CompilerOptions): ts.CompilerHost {
  const host = ts.createCompilerHost(options)
  const { getSourceFile } = host
  host.getSourceFile = (file, ...rest) => {
    if (!parsed.has(file)) parsed.set(file, getSourceFile(file, ...rest))
    return parsed.get(file)
  }
  return host
}

/** Type errors of files that exist only here. */
function check(files: Readonly<Record<string, string>>): string[] {
  const options: ts.CompilerOptions = { ...OPTIONS, skipLibCheck: true }
  const host = compilerHost(options)
  const texts = new Map(Object.entries(files).map(([file, text]) => [path.join(root, file), text]))
  const { readFile, fileExists } = host
  host.readFile = file => texts.get(path.normalize(file)) ?? readFile(file)
  host.fileExists = file => texts.has(path.normalize(file)) || fileExists(file)
  const program = ts.createProgram([...texts.keys()], options, host)
  return [...texts.keys()].flatMap(file => {
    const source = program.getSourceFile(file)
    return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(said)
  })
}

test('no declaration of the package has a member that is tagged @internal', t => {
  const files = readdirSync('dist/lib', { recursive: true, encoding: 'utf8' }).filter(file => file.endsWith('.d.ts'))
  t.true(files.length > modules.length)
  t.deepEqual(
    files.filter(file => readFileSync(`dist/lib/${file}`, 'utf8').includes('@internal')),
    [],
  )
})

test('the API reference lists the exports of each entry point', t => {
  const program = ts.createProgram(
    modules.map(({ types }) => path.resolve(types)),
    OPTIONS,
    compilerHost(OPTIONS),
  )
  const checker = program.getTypeChecker()
  const isOurs = (symbol: ts.Symbol): boolean => {
    const { declarations = [] } = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
    return declarations.some(one => !one.getSourceFile().fileName.includes('/node_modules/'))
  }
  for (const { specifier, types } of modules) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(path.resolve(types))!)!
    const supported = checker
      .getExportsOfModule(module)
      .filter(isOurs)
      .map(({ name }) => name)
    const [contents = ''] = readFileSync(`lib/docs/api/${path.basename(specifier)}.md`, 'utf8').split('\n## ')
    t.deepEqual(contents.match(/(?<=\[)\w+(?=\]\()/g)?.sort(), supported.sort(), specifier)
  }
})

test('every @example compiles', t => {
  // lib/docs/api/README.md introduces these names.
  const programs: Record<string, string> = {
    'given.mts': `import type { Channel, Cluster } from '${packageName}'
      declare global { const cluster: Cluster, channel: Channel, secret: string }`,
  }
  for (const file of readdirSync('lib', { recursive: true, encoding: 'utf8' }).filter(file => file.endsWith('.ts'))) {
    for (const [at, text] of readFileSync(`lib/${file}`, 'utf8').split('@example').slice(1).entries()) {
      const code = /^\n```ts\n(.+?)```/s.exec(text.replace(/^ *\* ?/gm, ''))?.[1]
      t.truthy(code, `an @example in ${file} does not begin with a ts block`)
      programs[`${file.replaceAll(path.sep, '_')}.${at}.mts`] = code ?? ''
    }
  }
  t.true(Object.keys(programs).length > modules.length)
  t.deepEqual(check(programs), [])
})
