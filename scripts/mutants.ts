/**
 * npm run mutants: applies each mutant (a deliberate bug) to the built code and reports which check or test catches it.
 *
 *   --only A1,B7        these mutants, with their variants
 *   --checks            one mutant for each check of the simulator
 *   --stale             mutants that seeds.json lacks: new or surviving ones
 *   --quick             a few that are caught within a few seeds; records nothing (part of test:full)
 *   --first-twenty      the twenty most important Raft bugs
 *   --seeds N           at most N simulator runs per mutant (default 200, or the mutant's own budget)
 *   --seconds N         at most N CPU seconds of simulation per mutant (default 200)
 *   --jobs N            parallel processes (default: one per core)
 *   --again             ignores cached results of this build
 *   --json FILE         writes the results to FILE
 *   --no-tests          uses the simulator only
 *   --no-table          leaves seeds.json unchanged
 *   --table             prints this build's results as Markdown
 *   --no-build          uses the last build
 *   --list              lists the mutants and their results on this build
 *   --replay A1 --profile P --seed N   shows one run of a mutant
 *   --help              prints this text
 *
 * Results are cached per build in node_modules/.cache/balsa-mutants, so an interrupted run resumes. The seeds go to
 * tests/mutants/seeds.json. The exit code is 1 if a mutant survives.
 */
import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { catalogue, entryOf, FIRST_TWENTY, mutantOf, patchedFiles, type Mutant } from '../tests/mutants/catalogue.mjs'
import { buildHash, Ledger } from '../tests/mutants/ledger.mjs'
import { isTimeout, SeedRunner } from '../tests/mutants/processes.mjs'
import { Progress } from '../tests/mutants/progress.mjs'
import { checkProvedBy } from '../tests/mutants/proofs.mjs'
import { Control, hunt, type Result } from '../tests/mutants/runner.mjs'
import { hasHint, recordSeeds } from '../tests/mutants/seeds.mjs'
import { document } from '../tests/mutants/table.mjs'
import { build, tool } from './processes.mjs'
import { readFlags, refuse, wholeNumber } from './usage.ts'

const values = readFlags(import.meta.filename, {
  only: { type: 'string', default: '' },
  'first-twenty': { type: 'boolean', default: false },
  seeds: { type: 'string' },
  seconds: { type: 'string', default: '200' },
  jobs: { type: 'string' },
  again: { type: 'boolean', default: false },
  json: { type: 'string' },
  'no-tests': { type: 'boolean', default: false },
  'no-table': { type: 'boolean', default: false },
  'no-build': { type: 'boolean', default: false },
  checks: { type: 'boolean', default: false },
  stale: { type: 'boolean', default: false },
  quick: { type: 'boolean', default: false },
  table: { type: 'boolean', default: false },
  list: { type: 'boolean', default: false },
  replay: { type: 'string' },
  profile: { type: 'string', default: 'default' },
  seed: { type: 'string', default: '1' },
})

/** The mutants of --quick: one of each kind, each caught within a few runs. */
const QUICK = 'A2 B2b B13 C8 D2 E1 F14 G3 I7 L11 S5 S6 S12 S14'.split(' ')

if (!values['no-build']) await build([tool('tsc'), '-b'])
if (values.table) console.log(document(new Ledger(buildHash()).results()))
else if (values.list) list()
else if (values.replay === undefined) await huntAll()
else await replay(values.replay)

function list() {
  const results = new Ledger(buildHash()).results()
  for (const { key, title, patches } of chosen()) {
    const result = results.get(key)
    const state = patches.length === 0 ? 'not plantable' : result === undefined ? 'not run' : result.caught
    console.log(`${key.padEnd(5)} ${state.padEnd(14)} ${title}`)
  }
}

async function replay(key: string) {
  const runner = new SeedRunner(mutantOf(key).key)
  const { invariant, message, tail } = await runner.run(values.profile, wholeNumber('seed', values.seed), false)
  runner.stop()
  for (const line of tail) console.log(line)
  console.log(invariant === null ? `${key}: nothing found by ${values.profile} ${values.seed}` : `${key}: ${invariant}\n${message}`)
}

async function huntAll() {
  const mutants = chosen()
  // Fail now if a patch no longer applies, not hours into the run.
  for (const mutant of mutants) patchedFiles(mutant)
  const limits = {
    seeds: values.seeds === undefined ? null : wholeNumber('seeds', values.seeds),
    seconds: wholeNumber('seconds', values.seconds),
    tests: !values['no-tests'],
  }
  const ledger = new Ledger(buildHash())
  const control = new Control()
  const progress = new Progress(mutants.length)
  const fresh: Result[] = []
  const queue = [...mutants]
  const lane = async () => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const { key } = mutant
      // The quick run only tests the runner itself, so it neither reads nor writes cached results.
      const cached = values.again || values.quick ? undefined : ledger.get(mutant)
      const known = cached?.caught === 'survivor' ? undefined : cached
      progress.at(key, 0)
      const result = known ?? (await hunt(mutant, control, limits, (runs) => progress.at(key, runs)))
      fresh.push(result)
      if (known === undefined && !values.quick) ledger.put(mutant, result)
      progress.done(mutant, result, known !== undefined)
    }
  }
  const jobs = values.jobs === undefined ? availableParallelism() : Math.max(1, wholeNumber('jobs', values.jobs))
  await Promise.all(Array.from({ length: Math.min(jobs, mutants.length) }, lane))
  control.stop()
  progress.end()
  if (values.json !== undefined) writeFileSync(values.json, `${JSON.stringify(fresh, null, 1)}\n`)
  conclude(fresh, ledger, control.failures)
}

function chosen(): readonly Mutant[] {
  const asked = values.only.split(',').filter((name) => name !== '')
  const names = values.quick ? QUICK : values['first-twenty'] ? [...FIRST_TWENTY, ...asked] : asked
  const mutants =
    names.length === 0
      ? catalogue
      : catalogue.filter((mutant) => names.includes(mutant.key) || (!values.quick && names.includes(entryOf(mutant))))
  const unknown = names.filter((name) => !mutants.some((mutant) => mutant.key === name || entryOf(mutant) === name))
  if (unknown.length > 0) refuse(`there is no mutant ${unknown.join(', ')}`)
  return mutants.filter((mutant) => (!values.checks || checkProvedBy(mutant.key) !== undefined) && !(values.stale && hasHint(mutant.key)))
}

function conclude(fresh: readonly Result[], ledger: Ledger, failures: readonly string[]) {
  const survivors = fresh.filter(({ caught }) => caught === 'survivor').map(({ key }) => key)
  const found = fresh.filter(({ caught }) => caught === 'swarm' || caught === 'test').length
  const planted = fresh.filter(({ caught }) => caught !== 'unplantable').length
  console.log(`\nbuild ${ledger.build}: ${found} of ${planted} found${survivors.length === 0 ? '' : `; survivors: ${survivors.join(' ')}`}`)
  const timeouts = fresh.filter(isTimeout).map(({ key }) => key)
  if (timeouts.length > 0) console.log(`found only by a timeout, which a busy machine can cause too: ${timeouts.join(' ')}`)
  for (const failure of failures) console.log(`not counted, because the clean build fails too: ${failure}`)
  if (survivors.length > 0) process.exitCode = 1
  if (values.quick || values['no-table']) return
  recordSeeds(fresh)
}
