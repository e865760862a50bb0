// Part of the build: protobufjs compiles the `.proto` files. So nothing reads a file or makes code from text at run time.
import { cpSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const at = path => fileURLToPath(new URL(path, import.meta.url))
const changedMs = path => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
const protos = readdirSync(at('../..'), { recursive: true })
  .filter(name => name.endsWith('.proto'))
  .sort()
  .map(name => at(`../../${name}`))
const wrapper = at('generate-wrapper.txt')
const out = at('generated/schema.js')

if (
  [...protos, wrapper, at('generate.mjs'), at('../../../package.json')].some(path => changedMs(path) >= changedMs(out))
) {
  const { pbjs } = await import('protobufjs-cli')
  const unused = ['create', 'verify', 'convert', 'delimited', 'typeurl'].map(name => `--no-${name}`)
  const compile = (...flags) =>
    promisify(pbjs.main)([
      '--target=static-module',
      '--force-number',
      '--null-semantics',
      '--es6',
      `--out=${out}`,
      ...unused,
      ...flags,
      ...protos,
    ])
  mkdirSync(at('generated'), { recursive: true })
  // It writes the types only with its own wrapper, and from the comments.
  await compile('--wrap=esm', '--dts')
  await compile(`--wrap=${wrapper}`, '--no-comments')
}
cpSync(at('generated'), at('../../../dist/lib/channel/wire/generated'), { recursive: true })
