/**
 * npm run explore: visits every state that the Raft core can reach within a scenario's bounds, and checks Raft's safety properties in each,
 * and progress from each state of a snapshot scenario.
 * It then plants the scenario's mutants, each of which must cause a violation. See docs/simulation.md.
 *
 *   --all            the large scenarios too (default: the small ones, which are part of test:full)
 *   --only A,B       these scenarios
 *   --mutant KEY     searches the core with this mutant, and prints the trace of its violation
 *   --core-mutants   plants each mutant of the core, searches until a scenario catches it, and prints how many were caught
 *   --states N       gives up after N states of one search (default 10000000)
 *   --table          prints the scenarios and their numbers of states as Markdown, and plants no mutants
 *   --no-build       uses the last build
 *   --help           prints this text
 *
 * The exit code is 1 if a property is violated, a search does not finish or has another size than the manual says, or a mutant survives.
 */
import { readFileSync } from 'node:fs'
import { loadSearch } from '../tests/explore/bundle.mjs'
import type { Scenario } from '../tests/explore/scenarios.js'
import { catalogue, mutantOf, patchedFiles } from '../tests/mutants/catalogue.mjs'
import { run, seconds } from './processes.mjs'
import { readFlags, refuse, wholeNumber } from './usage.ts'

const flags = readFlags(import.meta.filename, {
  all: { type: 'boolean' },
  only: { type: 'string' },
  mutant: { type: 'string' },
  'core-mutants': { type: 'boolean' },
  states: { type: 'string', default: '10000000' },
  table: { type: 'boolean' },
  'no-build': { type: 'boolean' },
})
const maxStates = wholeNumber('states', flags.states, 1)
if (!flags['no-build'] && (await run([process.execPath, 'scripts/build.ts'], { show: true })).exitCode !== 0) process.exit(1)

const { SCENARIOS, describeBounds, search } = await loadSearch(flags.mutant === undefined ? undefined : patchesOf(flags.mutant))
let passed = 0
let failed = 0

if (flags['core-mutants']) await plantAll()
if (flags.table) console.log('| Scenario | Start | Bounds | States | Mutants |\n|---|---|---|--:|---|')
for (const scenario of chosenScenarios()) {
  explore(scenario)
  if (!flags.table && flags.mutant === undefined) for (const key of scenario.mutants) await plant(scenario, key)
}
if (!flags.table) console.log(`${passed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1

function patchesOf(key: string) {
  try {
    return patchedFiles(mutantOf(key))
  } catch (error) {
    return refuse(error instanceof Error ? error.message : String(error))
  }
}

function chosenScenarios() {
  if (flags.only === undefined) return SCENARIOS.filter(({ isLarge }) => flags.all || !isLarge)
  const names = SCENARIOS.map(({ name }) => name).join(', ')
  return flags.only
    .split(',')
    .map((wanted) => SCENARIOS.find(({ name }) => name === wanted) ?? refuse(`There is no scenario ${wanted}. The scenarios: ${names}.`))
}

function report(isGood: boolean, text: string) {
  if (isGood) passed++
  else failed++
  console.log(`${isGood ? 'ok  ' : 'FAIL'}  ${text}`)
}

/** A change of the core can push steps beyond the bounds, and so shrink a search unnoticed. */
function documentedStates(name: string) {
  const table = readFileSync(new URL('../tests/explore/README.md', import.meta.url), 'utf8')
  return new RegExp(`^\\| \`${name}\` .* \\| ([\\d,]+) \\|`, 'm').exec(table)?.[1]
}

function explore({ name, start, bounds, mutants }: Scenario) {
  const startMs = performance.now()
  const result = search(bounds, maxStates)
  const states = result.states.toLocaleString('en-US')
  if (result.outcome === 'violated') {
    report(false, `${name}: violates ${result.reason}\n\n${result.script}`)
  } else if (result.outcome === 'unfinished') {
    report(false, `${name}: not finished after ${states} states. Shrink its bounds, or raise --states.`)
  } else if (flags.table) {
    console.log(`| \`${name}\` | ${start} | ${describeBounds(bounds)} | ${states} | ${mutants.join(', ')} |`)
  } else if (flags.mutant === undefined && states !== documentedStates(name)) {
    report(
      false,
      `${name}: holds in ${states} states, but tests/explore/README.md gives ${documentedStates(name)}. If that is intended, update it.`,
    )
  } else {
    report(true, `${name}: holds in all ${states} states (${seconds(performance.now() - startMs)})`)
  }
}

/** A mutant that survives is no failure here, because many change only what the search leaves out, such as timing. */
async function plantAll() {
  const keys = catalogue.filter(({ patches }) => patches.some(([file]) => file?.startsWith('raft/core/'))).map(({ key }) => key)
  const survivors = []
  for (const key of keys) {
    const finding = await firstFinding(key).catch((error: Error) => console.log(`${key} cannot be searched: ${error.message}`))
    if (finding === undefined) survivors.push(key)
    console.log(`${key.padEnd(6)}${finding ?? 'survives'} (${mutantOf(key).title})`)
  }
  console.log(`${keys.length - survivors.length} of ${keys.length} mutants caught. Not caught: ${survivors.join(', ')}`)
  process.exit()
}

async function firstFinding(key: string) {
  const planted = await loadSearch(patchesOf(key))
  const isNamed = ({ mutants }: Scenario) => Number(mutants.includes(key))
  for (const { name, bounds } of chosenScenarios().sort((a, b) => isNamed(b) - isNamed(a))) {
    const result = planted.search(bounds, maxStates)
    if (result.outcome === 'violated') return `violates ${result.property} in ${name}`
  }
  return undefined
}

async function plant({ name, bounds }: Scenario, key: string) {
  const result = (await loadSearch(patchesOf(key))).search(bounds, maxStates)
  const mutant = `mutant ${key} (${mutantOf(key).title})`
  if (result.outcome === 'violated') report(true, `${name}: ${mutant} violates ${result.property}`)
  else report(false, `${name}: ${mutant} is not caught in ${result.states} states`)
}
