/**
 * npm run bench -- short [options]
 *
 * Measures the CPU time of a short program that imports Balsa, opens a store, puts, gets and closes. Each run is a new process, and the
 * sides take turns. `unshared` and `shared` create a new directory, and `joining` opens a shared store that another process runs.
 * It needs bash.
 *
 *   --beside DIR   compare with another built checkout, which runs without NODE_COMPILE_CACHE
 *   --rounds N     runs of each side (9)
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from '../scripts/processes.mjs'
import { readFlags, wholeNumber } from '../scripts/usage.ts'
import { median, withRange } from './load/median.ts'
import { scratchDirectory } from './load/rotation.ts'

const flags = readFlags(import.meta.filename, { beside: { type: 'string' }, rounds: { type: 'string', default: '9' } })
const rounds = wholeNumber('rounds', flags.rounds, 1)
const directory = scratchDirectory()

/** With a second argument, the program keeps the store open. */
const storeProgram = (checkout: string, shared: boolean) => `
import { openStore } from '${pathToFileURL(resolve(checkout, 'packages/balsa/dist/bundle/index.js')).href}'
const store = await openStore({ dataDir: process.argv[2], shared: ${shared} })
if (process.argv[3]) await new Promise(() => console.log('open'))
await store.put('key', 'value', { ttlMs: 60_000 })
if ((await store.get('key')).text() !== 'value') throw new Error('a get has returned a wrong value')
await store.close()`

const SQLITE_PROGRAM = `
import { DatabaseSync } from 'node:sqlite'
const database = new DatabaseSync(process.argv[2] + '/database')
database.exec('pragma journal_mode = wal; pragma synchronous = full; create table t (k text primary key, v) without rowid')
database.prepare('replace into t values (?, ?)').run('key', 'value')
database.prepare('select v from t where k = ?').get('key')
database.close()`

interface Side {
  name: string
  file: string
  cache: string
  hostedDir: string | null
  cpuMs: number[]
  bytes: number
  beside?: Side | undefined
}

async function sideOf(name: string, program: string, { isCached = false, isJoining = false } = {}): Promise<Side> {
  const folder = mkdtempSync(join(directory, 'side-'))
  const file = join(folder, 'program.mjs')
  writeFileSync(file, program)
  const hostedDir = isJoining ? join(folder, 'data') : null
  if (hostedDir !== null) {
    const host = spawn(process.execPath, [file, hostedDir, 'stay'], { stdio: ['ignore', 'pipe', 'inherit'] })
    process.prependListener('exit', () => host.kill('SIGKILL'))
    await once(host.stdout, 'readable')
  }
  return { name, file, cache: isCached ? join(folder, 'cache') : '', hostedDir, cpuMs: [], bytes: 0 }
}

/** Returns the CPU time of one run, with that of its child processes, and notes the directory's size. */
function measure(side: Side) {
  const dataDir = side.hostedDir ?? mkdtempSync(join(directory, 'data-'))
  const command = ['-c', 'TIMEFORMAT="%3U %3S"; time "$@"', '-', process.execPath, side.file, dataDir]
  const env = { ...process.env, LC_ALL: 'C', NODE_COMPILE_CACHE: side.cache }
  const { status, stderr } = spawnSync('bash', command, { env, encoding: 'utf8' })
  if (status !== 0) throw new Error(`${side.name} has failed: ${stderr}`)
  if (side.hostedDir === null) {
    const paths = readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
    side.bytes = paths.reduce((sum, path) => sum + statSync(join(dataDir, path)).blocks * 512, 0)
    rmSync(dataDir, { recursive: true })
  }
  const [user, system] = stderr.trim().split(/\s+/).slice(-2)
  return 1000 * (Number(user) + Number(system))
}

const sides = [await sideOf('Node.js alone', '')]
if (isBuiltin('node:sqlite')) sides.push(await sideOf('sqlite', SQLITE_PROGRAM))
for (const kind of ['unshared', 'shared', 'joining']) {
  const [shared, isJoining] = [kind !== 'unshared', kind === 'joining']
  const beside = flags.beside === undefined ? undefined : await sideOf(`${kind}, beside`, storeProgram(flags.beside, shared), { isJoining })
  if (beside !== undefined) sides.push(beside)
  for (const isCached of [false, true]) {
    const name = isCached ? `${kind}, NODE_COMPILE_CACHE` : kind
    sides.push({ ...(await sideOf(name, storeProgram(root, shared), { isCached, isJoining })), beside })
  }
}
// The first run fills the page cache and the compile cache.
for (const side of sides) measure(side)
for (let round = 0; round < rounds; round++) for (const side of sides) side.cpuMs.push(measure(side))

console.log('| A short program | CPU time in ms | To beside | Directory in KiB |\n|---|---|---|---|')
for (const { name, cpuMs, bytes, beside } of sides) {
  const ratio = beside === undefined ? '' : withRange(cpuMs.map((ms, round) => ms / (beside.cpuMs[round] ?? Number.NaN)))
  console.log(`| ${name} | ${median(cpuMs).toFixed(0)} | ${ratio} | ${bytes === 0 ? '' : Math.ceil(bytes / 1024)} |`)
}
process.exit()
