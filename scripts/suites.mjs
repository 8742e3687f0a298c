// @ts-check
/**
 * The test suites, in the order in which they begin. A deadline only ends what hangs: it is at least twice what the suite takes on two
 * cores of the slowest machine that has run it, which has a third of the usual speed.
 */
import { randomInt } from 'node:crypto'
import { SLOW_TESTS } from './slow-tests.mjs'
import { minutes, NODE, nodeTest, program, vitest } from './suite-runners.mjs'

/**
 * @typedef {object} Suite
 * @property {string} name
 * @property {() => Promise<import('./suite-runners.mjs').Counts>} run
 * @property {boolean} [overlaps] the next suite begins without waiting for this one
 */

/** For tests in virtual time, whose speed does not matter. They get the CPU time that the others leave, so they may take as long as all. */
const BACKGROUND = { background: true, deadlineMs: 70 * minutes }
const SOAK = { deadlineMs: 12 * 60 * minutes }

/** The tests trust only their own CAs. Where a machine names more, every Node.js process reads them first, which takes 80 ms. */
const NO_EXTRA_CAS = { NODE_EXTRA_CA_CERTS: '' }

/** @param {string} name @param {...string} args */
const script = (name, ...args) => [...NODE, `scripts/${name}.mjs`, ...args]

/** @param {string} path */
const hasVirtualTime = (path) => /^packages\/(raft|sim)\//.test(path)

const BUILD = { name: 'build', run: program(script('build')) }

/** `npm test`: every package, and the course suites. Needs only Node.js. @type {readonly Suite[]} */
export const quickSuites = [
  BUILD,
  // Not in the background: it has one thread, and would run on alone after the unit tests.
  { name: 'lab', overlaps: true, run: program(script('lab', '--quiet', '--no-build'), { deadlineMs: 20 * minutes }) },
  {
    name: 'unit',
    run: vitest(['packages/', ...SLOW_TESTS.map((path) => `--exclude=${path.replace(/\/$/, '/**')}`)], { deadlineMs: 20 * minutes }),
  },
]

/** `npm run test:full`: the rest, except tests/tidy, which `npm run check` runs. @type {readonly Suite[]} */
export const fullSuites = [
  BUILD,
  { name: 'sim', overlaps: true, run: program(script('sim', '--no-build', '--seeds', '60'), BACKGROUND) },
  {
    name: 'unit-virtual',
    overlaps: true,
    run: vitest([...SLOW_TESTS.filter(hasVirtualTime), `--testTimeout=${BACKGROUND.deadlineMs}`], BACKGROUND),
  },
  // Not in the background, where its steps would reach their limit of ten minutes.
  { name: 'mutants', overlaps: true, run: program(script('mutants', '--no-build', '--quick'), { deadlineMs: 25 * minutes }) },
  { name: 'releases', run: program([process.execPath, 'tests/release/released-build.mjs'], { deadlineMs: 15 * minutes }) },
  { name: 'integration', overlaps: true, run: vitest(['--exclude=packages/**', '--exclude=tests/tidy/**'], { deadlineMs: 25 * minutes }) },
  {
    name: 'unit-slow',
    run: vitest([...SLOW_TESTS.filter((path) => !hasVirtualTime(path)), `--testTimeout=${5 * minutes}`], { deadlineMs: 35 * minutes }),
  },
  { name: 'release', overlaps: true, run: nodeTest('tests/release') },
  { name: 'docs', overlaps: true, run: nodeTest('tests/docs') },
  { name: 'process', run: nodeTest('tests/process', { env: NO_EXTRA_CAS }) },
]

/** Differs from run to run. A failure prints its seed, and the command that replays it. */
const FRESH_SEED = String(randomInt(1_000_000, 1_000_000_000))

/** `npm run soak`: what takes hours, or differs from run to run. @type {readonly Suite[]} */
export const soakSuites = [
  BUILD,
  { name: 'fresh-seeds', run: program(script('sim', '--no-build', '--from', FRESH_SEED, '--seeds', '3000', '--demand-marks'), SOAK) },
  { name: 'fresh-lab', run: program(script('lab', '--quiet', '--no-build', '--seed', FRESH_SEED, '--repeat', '10'), SOAK) },
  { name: 'all-mutants', run: program(script('mutants', '--no-build', '--no-table'), SOAK) },
  { name: 'compat', run: program(script('compat'), SOAK) },
]
