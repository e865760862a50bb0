// Part of the build: esbuild calls each shared chunk `chunk-HASH`, which says nothing in a stack trace.
import { basename, extname } from 'node:path'

/** A file or folder of `lib` gives a chunk its name if it makes up this share of the chunk. */
const MAIN_SHARE = 0.75
/** A chunk without such a folder is named after all top-level folders that have at least this share. */
const LISTED_SHARE = 0.1

/**
 * Renames the shared chunks of an esbuild result after their sources, such as `web-http-stores.js` or `replication+state.js`.
 * Takes a result with `metafile` and `outputFiles`, and returns all its files as `{ name, text }`, with the imports adapted.
 */
export function withChunkNames({ metafile, outputFiles }) {
  const outputs = Object.entries(metafile.outputs).map(([path, { inputs, bytes }]) => ({
    file: basename(path),
    inputs,
    bytes,
  }))
  const isChunk = ({ file }) => /-[A-Z\d]{8}\.c?js$/.test(file)
  const taken = new Set(outputs.filter(output => !isChunk(output)).map(({ file }) => file))
  const names = new Map()
  // The largest chunk of a folder gets the shortest name.
  for (const { file, inputs } of outputs.filter(isChunk).sort((one, other) => other.bytes - one.bytes)) {
    const name = candidatesFor(inputs)
      .map(candidate => candidate + extname(file))
      .find(candidate => !taken.has(candidate))
    if (name === undefined) throw new Error(`All names for ${file} are taken`)
    taken.add(name)
    names.set(file, name)
  }
  const renamed = file => names.get(file) ?? file
  return outputFiles.map(({ path, text }) => ({
    name: renamed(basename(path)),
    text: text.replace(/(?<="\.\/)[\w-]+\.c?js(?=")/g, renamed),
  }))
}

/** The possible names of a chunk, the best first: what most of its code comes from, and then its largest file. */
function candidatesFor(inputs) {
  const sources = Object.entries(inputs)
    .map(([path, { bytesInOutput }]) => ({
      parts: path.replace(/^dist\/lib\/|\.js$/g, '').split('/'),
      bytes: bytesInOutput,
    }))
    .sort((one, other) => other.bytes - one.bytes)
  // esbuild also makes a chunk for modules that only re-export, and it has no code.
  if (sources.length === 0) return ['empty']
  const total = sources.reduce((sum, { bytes }) => sum + bytes, 0)
  const places = new Map()
  for (const { parts, bytes } of sources) {
    for (let depth = 1; depth <= parts.length; depth++) {
      const name = parts.slice(0, depth).join('-')
      places.set(name, { name, depth, bytes: (places.get(name)?.bytes ?? 0) + bytes })
    }
  }
  const withShare = share => [...places.values()].filter(({ bytes }) => bytes >= share * total)
  const [narrowest] = withShare(MAIN_SHARE).sort((one, other) => other.depth - one.depth)
  const folders = withShare(LISTED_SHARE)
    .filter(({ depth }) => depth === 1)
    .sort((one, other) => other.bytes - one.bytes)
  return [narrowest?.name ?? folders.map(({ name }) => name).join('+'), ...sources.map(({ parts }) => parts.join('-'))]
}
