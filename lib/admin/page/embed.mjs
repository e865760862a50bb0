// Part of the build: puts the files of the page into one module, because bundlers leave other files behind.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'

const read = path => readFileSync(new URL(path, import.meta.url), 'utf8')
const ofUplot = name => read(import.meta.resolve(`uplot/${name}`))
const licence = `/*! uPlot\n${ofUplot('LICENSE')}*/\n`
const own = readdirSync(new URL('.', import.meta.url)).filter(name => /\.(html|css|js)$/.test(name))
const files = {
  ...Object.fromEntries(own.map(name => [name, read(name)])),
  'openapi.json': read('../openapi.json'),
  'uplot.js': licence + ofUplot('dist/uPlot.iife.min.js'),
  'uplot.css': licence + ofUplot('dist/uPlot.min.css'),
}
const folder = new URL('../../../dist/lib/admin/page/', import.meta.url)
mkdirSync(folder, { recursive: true })
writeFileSync(new URL('embedded.js', folder), `export const FILES = ${JSON.stringify(files, undefined, 2)}\n`)
