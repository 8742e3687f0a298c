// @ts-check
/**
 * `npm run bench -- bundle [--beside CHECKOUT] [--rounds N]` measures the CPU time to load the built package and to serve puts, each in a
 * new process. With `--beside`, it alternates between this checkout and another built one, and prints the ratio.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { pickPort } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { median } from './load/median.mjs'

const { values } = parseArgs({ options: { beside: { type: 'string' }, rounds: { type: 'string', default: '7' } } })
const checkouts = values.beside === undefined ? [root] : [root, resolve(values.beside)]
const MEMBER = `id: 'a', members: { a: '127.0.0.1:${await pickPort()}' }`

/** Returns a program that measures 50,000 puts, after 50,000 warm-up puts. @param {string} options */
const puts = (options) => `const store = await (await load('index')).openStore({ dataDir, ${options} })
const writer = async (_, at) => { for (let n = 0; n < 500; n++) await store.put(at + '/' + n, 'value') }
await Promise.all(Array.from({ length: 100 }, writer))
start = process.cpuUsage()
await Promise.all(Array.from({ length: 100 }, writer))
await store.close()`

const PROGRAMS = {
  "import 'balsa'": "await load('index')",
  "import 'balsa/server'": "await load('server')",
  'the CommonJS build': "process.getBuiltinModule('module').createRequire(bundle)('./index.cjs')",
  'open a member': `await (await (await load('index')).openStore({ dataDir, ${MEMBER} })).close()`,
  'puts, single node': puts(''),
  'puts, member thread': puts(MEMBER),
}

/** @param {string} checkout @param {string} body */
function cpuMs(checkout, body) {
  const dataDir = mkdtempSync(join(tmpdir(), 'balsa-bundle-'))
  const bundle = pathToFileURL(join(checkout, 'packages/balsa/dist/bundle/')).href
  const program = `const [bundle, dataDir] = ${JSON.stringify([bundle, dataDir])}
const load = (name) => import(bundle + name + '.js')
let start = process.cpuUsage()
${body}
const { user, system } = process.cpuUsage(start)
process.stdout.write(String((user + system) / 1000))`
  try {
    return Number(execFileSync(process.execPath, ['--input-type=module', '--eval', program], { encoding: 'utf8' }))
  } finally {
    rmSync(dataDir, { recursive: true })
  }
}

for (const [name, body] of Object.entries(PROGRAMS)) {
  const rounds = Array.from({ length: Number(values.rounds) }, () => checkouts.map((checkout) => cpuMs(checkout, body)))
  const [here = 0, other] = checkouts.map((_, at) => median(rounds.map((round) => round[at] ?? 0)))
  const beside = other === undefined ? '' : `, beside ${other.toFixed(0)} ms, ratio ${(here / other).toFixed(2)}`
  console.log(`${name}: median CPU time ${here.toFixed(0)} ms${beside}`)
}
