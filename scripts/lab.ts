/**
 * npm run lab: runs the course's test suites in virtual time, and prints each result beside the best known figures.
 *
 *   --filter TEXT   only tests whose suite or name contains TEXT (separate several with commas)
 *   --skip TEXT     leaves out the tests that --filter TEXT would select
 *   --seed N        the first seed (default 1)
 *   --repeat N      runs every test N times, with consecutive seeds
 *   --json FILE     writes all results to FILE
 *   --quiet         with --repeat: prints failures and totals only
 */
import { closeSync, existsSync, openSync, writeFileSync } from 'node:fs'
import type * as Lab from '../packages/sim/src/lab/index.js'
import { build, tool } from './processes.mjs'
import { readFlags, refuse, wholeNumber } from './usage.ts'

type Figure = 'seconds' | 'rpcs' | 'bytes' | 'operations'
type Runs = readonly Lab.ScenarioResult[]

const values = readFlags(import.meta.filename, {
  filter: { type: 'string', default: '' },
  skip: { type: 'string', default: '' },
  seed: { type: 'string', default: '1' },
  repeat: { type: 'string', default: '1' },
  json: { type: 'string' },
  quiet: { type: 'boolean', default: false },
  'no-build': { type: 'boolean', default: false },
})

// Check now that the file is writable, because a long run takes hours and writes its results only at the end.
if (values.json !== undefined) {
  try {
    closeSync(openSync(values.json, 'a'))
  } catch (error) {
    refuse(`--json: ${(error as Error).message}`)
  }
}

const built = new URL('../packages/sim/dist/lab/index.js', import.meta.url)
if (!values['no-build'] || !existsSync(built)) await build([tool('tsc'), '-b', 'packages/sim'])
const { ALL_SCENARIOS, RECORDS, runScenario }: typeof Lab = await import(built.href)

const firstSeed = wholeNumber('seed', values.seed, 1)
const repeat = wholeNumber('repeat', values.repeat, 1)
const matches = (text: string, { name, suite }: Lab.Scenario) =>
  text.split(',').some((part) => part !== '' && (suite.includes(part) || name.includes(part)))
const scenarios = ALL_SCENARIOS.filter((one) => (values.filter === '' || matches(values.filter, one)) && !matches(values.skip, one))
if (scenarios.length === 0) refuse(`no test matches --filter ${values.filter}`)

// Drains all pending promise callbacks before the virtual clock advances.
const settle = () => new Promise<void>((resolve) => setImmediate(resolve))

const TITLES: Record<Lab.SuiteName, string> = {
  network: 'Network self tests',
  raft: 'Raft (parts 3A to 3D)',
  rsm: 'Replicated state machine (4A, 4C)',
  'kv-2025': 'Key/value service, form of 2025 (4B, 4C)',
  'kv-classic': 'Key/value service, classic form (3A, 3B)',
  variants: 'Variants of other years (reliable network)',
}

const startedMs = performance.now()
const results = []
let failures = 0
for (const [suite, title] of Object.entries(TITLES)) {
  const members = scenarios.filter((scenario) => scenario.suite === suite)
  if (members.length === 0) continue
  console.log(`\n${title}`)
  if (!values.quiet) console.log(header())
  const all = []
  for (const scenario of members) {
    const runs = []
    for (let at = 0; at < repeat; at++) {
      const result = await runScenario(scenario, { seed: firstSeed + at, settle })
      runs.push(result)
      if (!result.pass) report(result)
    }
    all.push(...runs)
    if (!values.quiet) console.log(row(scenario, runs))
    for (const note of runs[0]?.notes ?? []) if (!values.quiet) console.log(`      ${note}`)
  }
  results.push(...all)
  console.log(totals(members, all))
}
const realSeconds = (performance.now() - startedMs) / 1000
const virtualSeconds = results.reduce((sum, { seconds }) => sum + seconds, 0)
console.log(
  `\n${results.length - failures} of ${results.length} runs passed; ${virtualSeconds.toFixed(0)} s of virtual time in ${realSeconds.toFixed(1)} s (${(virtualSeconds / realSeconds).toFixed(0)} times faster)`,
)
if (values.json !== undefined) writeFileSync(values.json, `${JSON.stringify({ firstSeed, repeat, realSeconds, results }, null, 1)}\n`)
process.exit(failures === 0 ? 0 : 1)

function header() {
  return `     ${'test'.padEnd(58)}${'servers'.padStart(8)}${'virtual s'.padStart(11)}${'RPCs'.padStart(9)}${'bytes'.padStart(12)}${'ops'.padStart(8)}   ${'best known, each kind'.padStart(24)}   ${'reference'.padStart(14)}`
}

/** Formats one test's means over all repeats. */
function row(scenario: Lab.Scenario, runs: Runs) {
  const mean = (key: Figure) => runs.reduce((sum, run) => sum + run[key], 0) / runs.length
  const passed = runs.every(({ pass }) => pass)
  const record = RECORDS[scenario.name]
  const pair = (seconds: number, rpcs: number) => `${seconds.toFixed(1)} s/${rpcs}`
  const longest = runs.length === 1 ? '' : `   at most ${Math.max(...runs.map(({ seconds }) => seconds)).toFixed(1)} s`
  const operations = typeof record?.operations === 'number' ? `/${record.operations}` : ''
  const best = (record === undefined ? '-' : pair(record.seconds, record.rpcs) + operations).padStart(24)
  const reference = (record?.reference ? pair(...record.reference) : '-').padStart(14)
  return `${passed ? 'ok  ' : 'FAIL'} ${scenario.name.padEnd(58)}${String(scenario.servers).padStart(8)}${mean('seconds').toFixed(2).padStart(11)}${mean('rpcs').toFixed(0).padStart(9)}${mean('bytes').toFixed(0).padStart(12)}${mean('operations').toFixed(0).padStart(8)}   ${best}   ${reference}${longest}`
}

/** Formats a suite's totals, averaged over the repeats. With several repeats, it also shows the highest totals. */
function totals(members: readonly Lab.Scenario[], all: Runs) {
  const rounds = Array.from({ length: repeat }, (_, at) => all.filter(({ seed }) => seed === firstSeed + at))
  const sum = <Key extends Figure>(runs: readonly Record<Key, number>[], key: Key) => runs.reduce((total, run) => total + run[key], 0)
  const per = (key: Figure) => sum(all, key) / repeat
  const maxOf = (key: Figure) => Math.max(...rounds.map((runs) => sum(runs, key)))
  const records = members.map(({ name }) => RECORDS[name]).filter((record) => record !== undefined)
  const best = records.length === members.length ? `${sum(records, 'seconds').toFixed(1)} s/${sum(records, 'rpcs')}` : ''
  const worst = repeat === 1 ? '' : `   at most ${maxOf('seconds').toFixed(1)} s and ${maxOf('rpcs')} RPCs in one round`
  const passed = all.filter(({ pass }) => pass).length
  const seconds = per('seconds').toFixed(1)
  return `     ${`total: ${passed} of ${all.length} passed`.padEnd(66)}${seconds.padStart(11)}${per('rpcs').toFixed(0).padStart(9)}${per('bytes').toFixed(0).padStart(12)}${per('operations').toFixed(0).padStart(8)}   ${best.padStart(24)}${worst}`
}

function report(result: Lab.ScenarioResult) {
  failures++
  console.log(`FAIL ${result.name} with seed ${result.seed}, after ${result.seconds.toFixed(1)} s: ${result.failure}`)
  console.log(`     again: npm run lab -- --filter ${result.name} --seed ${result.seed}`)
}
