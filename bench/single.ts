/**
 * npm run bench -- single [options]
 *
 * Compares a single node with what one process would use instead. Needs valkey-server on PATH or in VALKEY_BIN.
 * It installs ioredis from npm.
 *
 *   --only LIST      loads as WORK:CALLERS, or all: each WORK with 1 and 64 callers. WORK is get, getMany or range (of ten keys),
 *                    getWithTtl, put, ttl (a put with one), touch, append, increment, hit (an increment in a window), create (a
 *                    compareAndPut and a delete), update, transaction (of two puts), lock (and its release) or message (until it is
 *                    back). Values have 256 bytes, or 16 KiB in WORK-large
 *   --sides LIST     any of balsa (unshared), shared (in the process that runs the member), joined (in another process), connect (to
 *                    a single node's client port), sqlite (get and put only; a WAL, synchronous=FULL and a commit for each call) and
 *                    valkey (appendfsync always)
 *   --keys N         the number of keys with small values; a 64th as many have large ones (20000)
 *   --beside DIR     run each of Balsa's sides on another built checkout too
 *   --rounds N       turns for each load and side (5)
 *   --turn-ms N      the length of a turn (700)
 *   --warm-up-ms N   the warm-up for each load and side (3000)
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import { HOST, pickPort } from '../tests/support/ports.mjs'
import { compare, ROTATION_FLAGS, scratchDirectory, startSide } from './load/rotation.ts'
import { startValkey } from './load/valkey.ts'

const BY_SIZE = ['get', 'range', 'put', 'ttl', 'touch', 'update', 'message']
const WORKS = [...BY_SIZE, 'getMany', 'getWithTtl', 'append', 'increment', 'hit', 'create', 'transaction', 'lock']
const ALL = [...WORKS, ...BY_SIZE.map((work) => `${work}-large`)].flatMap((work) => [`${work}:64`, `${work}:1`])
const OWN_SIDES = ['balsa', 'shared', 'joined', 'connect']
const OTHER_SIDES = ['sqlite', 'valkey']
const BESIDE = 'beside-'

const flags = readFlags(import.meta.filename, {
  ...ROTATION_FLAGS,
  only: { type: 'string', default: 'get:1,get:64,put:1,put:64' },
  sides: { type: 'string', default: 'balsa,shared,joined,sqlite,valkey' },
  keys: { type: 'string', default: '20000' },
})
const loads = flags.only === 'all' ? ALL : flags.only.split(',')
const works = loads.map((load) => /^(.*):[1-9]\d{0,3}$/.exec(load)?.[1] ?? '')
const calls = works.map((work) => work.replace(/-large$/, ''))
if (!calls.every((call) => WORKS.includes(call))) refuse('--only takes all, or loads such as get:1,put-large:64')
const names = flags.sides.split(',')
if (!names.every((name) => [...OWN_SIDES, ...OTHER_SIDES].includes(name))) refuse(`--sides takes some of ${OWN_SIDES},${OTHER_SIDES}`)
if (names.includes('sqlite') && !calls.every((call) => call === 'get' || call === 'put'))
  refuse('sqlite runs only get and put: leave it out with --sides')
const keys = wholeNumber('keys', flags.keys, 20)
const directory = scratchDirectory()

/** Resolves once the process has written the keys that its work needs. */
async function start(app: object, ownWorks: readonly string[]) {
  const side = startSide([[process.execPath, join(root, 'bench/load/single-app.ts'), JSON.stringify({ ...app, keys, works: ownWorks })]])
  await side('idle:1', 1)
  return side
}

/** Starts what a side needs, and describes the process with its callers. */
async function deploy(label: string) {
  const name = label.replace(BESIDE, '')
  const [from, dataDir] = [name === label ? root : resolve(flags.beside ?? ''), join(directory, label)]
  if (name === 'sqlite') return { kind: 'sqlite', from, options: { path: dataDir } }
  if (name === 'valkey') return deployValkey()
  if (name === 'connect') {
    const clientAddress = `${HOST}:${await pickPort()}`
    await start({ kind: 'store', from, options: { dataDir, clientAddress, insecure: true } }, [])
    return { kind: 'client', from, options: { endpoints: [clientAddress] } }
  }
  const app = { kind: 'store', from, options: { dataDir, shared: name !== 'balsa' } }
  // This first process runs the member, and then stays idle.
  if (name === 'joined') await start(app, [])
  return app
}

async function deployValkey() {
  const libraries = join(root, 'node_modules/.cache/balsa-bench-single')
  mkdirSync(libraries, { recursive: true })
  execFileSync('npm', ['install', '--prefix', libraries, '--prefer-offline', '--ignore-scripts', '--no-audit', 'ioredis@6.2.0'])
  const valkey = await startValkey(directory, true, 0)
  process.prependListener('exit', () => void valkey.close())
  return { kind: 'valkey', from: libraries, options: { endpoint: valkey.endpoint } }
}

const own = names.filter((name) => OWN_SIDES.includes(name))
const sides = new Map()
for (const label of [...names, ...(flags.beside === undefined ? [] : own.map((name) => BESIDE + name))])
  sides.set(label, await start(await deploy(label), works))
const pairs = own.flatMap((name) => [...OTHER_SIDES, BESIDE + name].map((other) => [name, other] as const))
await compare(sides, pairs, { ...flags, only: loads.join() })
process.exit()
