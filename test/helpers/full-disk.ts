/** Prints what a database does while its disk is full. A limit on the size of this process's files stands for that. */
import { execFileSync } from 'node:child_process'
import { LevelFile } from '../../lib/storage/disk/level-file.js'

const [folder = ''] = process.argv.slice(2)
const room = (bytes: string): void => void execFileSync('prlimit', ['--pid', String(process.pid), `--fsize=${bytes}:`])
const outcome = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'ok',
    error => error.problem,
  )

let file = await LevelFile.open(folder)
const write = (key: string): Promise<string> => outcome(file.write([[key, Buffer.alloc(1_000)]]))
await write('before')
room('1500')
const full = [await write('torn'), await file.resume(), file.read('before')?.length]
room('unlimited')
const withRoom = [await write('too early'), await file.resume(), await write('after')]
await file.close()
room('0')
const start = await outcome(LevelFile.open(folder))
room('unlimited')
file = await LevelFile.open(folder)
const left = ['before', 'torn', 'after'].filter(key => file.read(key) !== undefined)
await file.close()
console.log(JSON.stringify({ full, withRoom, start, left }))
