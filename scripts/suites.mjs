// @ts-check
/**
 * The test suites, in start order. Deadlines only catch hangs: each is at least twice the suite's time on two cores of the slowest known
 * machine, which has a third of the usual speed.
 */
import { join } from 'node:path'
import { SUITES as COMPAT_SUITES } from '../tests/compat/suites.mjs'
import { SLOW_TESTS } from './slow-tests.mjs'
import { resumable } from './soak.mjs'
import { minutes, NODE, nodeTest, program, vitest } from './suite-runners.mjs'

/**
 * @typedef {object} Suite
 * @property {string} name
 * @property {() => Promise<import('./suite-runners.mjs').Counts>} run
 * @property {boolean} [overlaps] the next suite begins without waiting for this one
 */

/** Options for suites in virtual time. They run at low priority, so their deadline must allow for all other suites too. */
const BACKGROUND = { background: true, deadlineMs: 70 * minutes }
const SOAK = { deadlineMs: 12 * 60 * minutes }

/** Turns off the machine's extra CAs, which the tests do not need and which cost every Node.js process 80 ms to load. */
const NO_EXTRA_CAS = { NODE_EXTRA_CA_CERTS: '' }

/** @param {string} name @param {...string} args */
const script = (name, ...args) => [...NODE, `scripts/${name}.mjs`, ...args]

/** @param {string} path */
const hasVirtualTime = (path) => /^packages\/(raft|sim)\//.test(path)

const BUILD = { name: 'build', run: program(script('build')) }

/** `npm test`: every package, and the course suites. Needs only Node.js. @type {readonly Suite[]} */
export const quickSuites = [
  BUILD,
  // Run the lab at normal priority: it is single-threaded, and would otherwise finish long after the unit tests.
  { name: 'lab', overlaps: true, run: program(script('lab', '--quiet', '--no-build'), { deadlineMs: 20 * minutes }) },
  {
    name: 'unit',
    run: vitest(['packages/', ...SLOW_TESTS.map((path) => `--exclude=${path.replace(/\/$/, '/**')}`)], { deadlineMs: 20 * minutes }),
  },
]

/** `npm run test:full`: the tests that `npm test` omits, except tests/tidy, which `npm run check` runs. @type {readonly Suite[]} */
export const fullSuites = [
  BUILD,
  { name: 'sim', overlaps: true, run: program(script('sim', '--no-build', '--seeds', '60'), BACKGROUND) },
  {
    name: 'unit-virtual',
    overlaps: true,
    run: vitest([...SLOW_TESTS.filter(hasVirtualTime), `--testTimeout=${BACKGROUND.deadlineMs}`], BACKGROUND),
  },
  // Run the mutants at normal priority. At low priority, a mutant's simulator run or tests would exceed their ten-minute limit.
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

/** `npm run soak`: the suites that take hours or use fresh seeds. @type {readonly Suite[]} */
export const soakSuites = [
  BUILD,
  resumable('fresh-seeds', ({ seed, folder }) =>
    program(script('sim', '--no-build', '--from', seed, '--seeds', '3000', '--demand-marks', '--resume', join(folder, 'seeds')), SOAK),
  ),
  resumable('fresh-lab', ({ seed }) => program(script('lab', '--quiet', '--no-build', '--seed', seed, '--repeat', '10'), SOAK)),
  resumable('all-mutants', () => program(script('mutants', '--no-build', '--no-table'), SOAK)),
  ...Object.keys(COMPAT_SUITES).map((name) => resumable(`compat-${name}`, () => program(script('compat', name), SOAK))),
]
