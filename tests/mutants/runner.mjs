// @ts-check
/** Runs a mutant until a check or test catches it, or its budget is spent. */
import { FIRST } from './catalogue.mjs'
import { failingTest, SeedRunner } from './processes.mjs'
import { checkProvedBy } from './proofs.mjs'
import { seedOf, triesTestsFirst } from './seeds.mjs'

/**
 * @typedef {object} Result
 * @property {string} key
 * @property {'swarm' | 'test' | 'survivor' | 'unplantable'} caught
 * @property {string} by The check or test that caught the mutant.
 * @property {string} message
 * @property {number} runs The number of simulator runs made.
 * @property {string} profile
 * @property {number} seed
 * @property {boolean} [timedOut] The time limit was reached before the run budget.
 */

/**
 * @typedef {object} Limits
 * @property {number | null} seeds The maximum number of simulator runs per mutant; null uses the mutant's own budget.
 * @property {number} seconds The maximum CPU seconds of simulation per mutant.
 * @property {boolean} tests Whether to run the mutant's tests as well as the simulator.
 */

export const DEFAULT_BUDGET = 200

/** The result of a run whose linearizability check gave up. It does not count as catching the mutant. */
const UNDECIDED = 'linearizability-undecided'

/**
 * Returns the profile and seed of run `at` (0-based). The profiles rotate, and each starts at seed 1.
 * @param {readonly string[]} profiles @param {number} at
 */
function taskAt(profiles, at) {
  return { profile: profiles[at % profiles.length] ?? 'default', seed: 1 + Math.floor(at / profiles.length) }
}

/**
 * Returns the profiles and seeds to try. The seed that last caught the mutant comes first, because it usually catches it again.
 * @param {import('./catalogue.mjs').Mutant} mutant @param {number} budget
 */
function tasksOf({ key, swarm: profiles = [] }, budget) {
  const tasks = Array.from({ length: budget }, (_, at) => taskAt(profiles, at))
  const last = seedOf(key)
  if (last === null || budget === 0) return tasks
  return [last, ...tasks.filter(({ profile, seed }) => profile !== last.profile || seed !== last.seed)].slice(0, budget)
}

/** Checks that a simulator run or test passes without the mutant. Otherwise its failure does not count as catching the mutant. */
export class Control {
  /** @type {Map<string, Promise<boolean>>} */
  #known = new Map()
  #runner = new SeedRunner('')
  #turn = Promise.resolve()
  /** @type {string[]} */
  failures = []

  /** @param {string} profile @param {number} seed */
  passes(profile, seed) {
    return this.#once(`${profile} ${seed}`, async () => (await this.#runner.run(profile, seed)).invariant)
  }

  /** @param {readonly string[]} files */
  testsPass(files) {
    return this.#once(files.join(' '), () => failingTest('', files))
  }

  /** @param {string} name @param {() => Promise<string | null>} check */
  #once(name, check) {
    let known = this.#known.get(name)
    if (known === undefined) {
      known = this.#turn.then(check).then((failure) => {
        if (failure !== null && failure !== UNDECIDED) this.failures.push(`${name}: ${failure}`)
        return failure === null
      })
      this.#turn = known.then(() => undefined)
      this.#known.set(name, known)
    }
    return known
  }

  stop() {
    this.#runner.stop()
  }
}

/** Returns the number of simulator runs for a mutant. @param {import('./catalogue.mjs').Mutant} mutant @param {number | null} seeds */
function budgetOf(mutant, seeds) {
  if ((mutant.swarm ?? []).length === 0) return 0
  const maxRuns = FIRST.includes(mutant.key) ? DEFAULT_BUDGET : (mutant.budget ?? DEFAULT_BUDGET)
  return seeds === null ? maxRuns : Math.min(seeds, maxRuns)
}

/**
 * @param {import('./catalogue.mjs').Mutant} mutant
 * @param {Control} control
 * @param {Limits} limits
 * @param {(runs: number) => void} [onRun] Called before each simulator run.
 * @returns {Promise<Result>}
 */
export async function hunt(mutant, control, limits, onRun = () => undefined) {
  const { key } = mutant
  const nothing = { key, by: '', message: mutant.reason ?? '', runs: 0, profile: '', seed: 0 }
  if (mutant.patches.length === 0) return { ...nothing, caught: 'unplantable' }
  const tests = limits.tests && checkProvedBy(key) === undefined ? mutant.tests : undefined
  /** @returns {Promise<Result | null>} */
  const byTests = async () => {
    const by = tests === undefined ? null : await failingTest(key, tests)
    return by !== null && (await control.testsPass(tests ?? [])) ? { ...nothing, caught: 'test', by } : null
  }
  const testsFirst = triesTestsFirst(key)
  const early = testsFirst ? await byTests() : null
  if (early !== null) return early
  const { found, runs, timedOut } = await swarm(mutant, control, limits, onRun)
  return found ?? (testsFirst ? null : await byTests()) ?? { ...nothing, caught: 'survivor', runs, timedOut }
}

/**
 * @param {import('./catalogue.mjs').Mutant} mutant @param {Control} control @param {Limits} limits @param {(runs: number) => void} onRun
 * @returns {Promise<{ found: Result | null, runs: number, timedOut: boolean }>}
 */
async function swarm(mutant, control, { seeds, seconds }, onRun) {
  const { key } = mutant
  const check = checkProvedBy(key)
  const budget = budgetOf(mutant, seeds)
  let leftMs = seconds * 1000
  const runner = new SeedRunner(key)
  try {
    for (const [at, { profile, seed }] of tasksOf(mutant, budget).entries()) {
      if (leftMs <= 0) return { found: null, runs: at, timedOut: true }
      onRun(at)
      const { invariant, message, cpuMs = 1000 } = await runner.run(profile, seed)
      leftMs -= cpuMs
      if (invariant === null || invariant === UNDECIDED || invariant !== (check ?? invariant) || !(await control.passes(profile, seed)))
        continue
      return { found: { key, caught: 'swarm', by: invariant, message, runs: at + 1, profile, seed }, runs: at + 1, timedOut: false }
    }
    return { found: null, runs: budget, timedOut: false }
  } finally {
    runner.stop()
  }
}
