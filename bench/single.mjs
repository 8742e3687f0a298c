// @ts-check
/**
 * npm run bench -- single [options]
 *
 * Compares a single node with what one process would use instead. Needs node:sqlite (Node.js 22.13), and valkey-server on PATH or in
 * VALKEY_BIN. It installs ioredis from npm.
 *
 *   --only LIST      loads as WORK:CALLERS, where WORK is get or put
 *   --sides LIST     any of balsa (unshared), shared (in the process that runs the member), joined (in another process), sqlite (a WAL,
 *                    synchronous=FULL and a commit for each call) and valkey (appendfsync always)
 *   --keys N         the number of keys, with values of 256 bytes (20000)
 *   --beside DIR     add another built checkout, unshared
 *   --rounds N       turns for each load and side (5)
 *   --turn-ms N      the length of a turn (700)
 *   --warm-up-ms N   the warm-up for each load and side (3000)
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.mjs'
import { compare, ROTATION_FLAGS, scratchDirectory, startSide } from './load/rotation.mjs'
import { startValkey } from './load/valkey.mjs'

const flags = readFlags(import.meta.url, {
  ...ROTATION_FLAGS,
  only: { type: 'string', default: 'get:1,get:64,put:1,put:64' },
  sides: { type: 'string', default: 'balsa,shared,joined,sqlite,valkey' },
  keys: { type: 'string', default: '20000' },
})
if (!flags.only.split(',').every((load) => /^(get|put):[1-9]\d{0,3}$/.test(load))) refuse('--only takes loads such as get:1,put:64')
const keys = wholeNumber('keys', flags.keys, 1)
const directory = scratchDirectory()

/** @param {string[]} deployed */
const start = (deployed) => startSide([[process.execPath, join(root, 'bench/load/single-app.mjs'), ...deployed, String(keys)]])

/** Returns a side's kind, the folder from which it loads its library, and its path or endpoint. @param {string} name */
async function deploy(name) {
  if (name === 'balsa' || name === 'shared' || name === 'sqlite') return [name, root, join(directory, name)]
  if (name === 'joined') {
    const shared = ['shared', root, join(directory, name)]
    // This first process runs the member, and then stays idle.
    await start(shared)('get:1', 1)
    return shared
  }
  if (name === 'beside') return ['balsa', resolve(flags.beside ?? ''), join(directory, name)]
  if (name !== 'valkey') refuse('--sides takes some of balsa,shared,joined,sqlite,valkey')
  const libraries = join(root, 'node_modules/.cache/balsa-bench-single')
  mkdirSync(libraries, { recursive: true })
  execFileSync('npm', ['install', '--prefix', libraries, '--prefer-offline', '--ignore-scripts', '--no-audit', 'ioredis@6.2.0'])
  const valkey = await startValkey(directory, true, 0)
  process.prependListener('exit', () => void valkey.close())
  return [name, libraries, valkey.endpoint]
}

const sides = new Map()
for (const name of [...flags.sides.split(','), ...(flags.beside === undefined ? [] : ['beside'])])
  sides.set(name, start(await deploy(name)))
// A side responds once it has written its keys.
for (const side of sides.values()) await side('get:1', 1)
await compare(
  sides,
  [
    ['balsa', 'sqlite'],
    ['balsa', 'valkey'],
    ['balsa', 'beside'],
    ['shared', 'sqlite'],
    ['shared', 'valkey'],
    ['joined', 'sqlite'],
    ['joined', 'valkey'],
  ],
  flags,
)
process.exit()
