/**
 * The test suites, in start order. Deadlines only catch hangs: each is at least twice the suite's time on two cores of the slowest known
 * machine, which has a third of the usual speed.
 *
 * A test file's name gives its tier. `npm test` runs a package's `NAME.test.ts`, and leaves `NAME.slow.test.ts`, which takes several
 * seconds, to `npm run test:full`. `NAME.long.test.*` takes long and rarely fails, so only the soak and the nightly workflow run it.
 */
import { join } from 'node:path'
import { SUITES as COMPAT_SUITES } from '../tests/compat/suites.mjs'
import { PACKAGES, type Package } from './layers.ts'
import { resumable, type Progress } from './soak.ts'
import { minutes, NODE, nodeTest, program, vitest, type Counts } from './suite-runners.ts'

export interface Suite {
  name: string
  run: (isNamed?: boolean) => Promise<Counts>
  /** The next suite begins without waiting for this one. */
  overlaps?: boolean
  /** It begins only when all earlier suites have ended. */
  waits?: boolean
}

/** Options for suites in virtual time. They share the cores with each other, so their deadline must allow for all of them. */
const VIRTUAL = { deadlineMs: 40 * minutes }
const SOAK = { deadlineMs: 12 * 60 * minutes }

/** Turns off the machine's extra CAs, which the tests do not need and which cost every Node.js process 80 ms to load. */
const NO_EXTRA_CAS = { NODE_EXTRA_CA_CERTS: '' }

const script = (name: string, ...args: string[]) => [...NODE, `scripts/${name}.ts`, ...args]

const SLOW = '.slow.test.'
const LONG = '.long.test.'

const isForSoak = (file: string) => file.includes(LONG)
const isForGate = (file: string) => !isForSoak(file)

const withoutTiers = (...tiers: string[]) => tiers.map((tier) => `--exclude=**/*${tier}ts`)
const withoutFolders = (folders: readonly string[]) => folders.map((folder) => `--exclude=${folder}/**`)

/** The tests of the deterministic packages and the playground use no real clock, so a busy machine cannot fail them. */
const hasVirtualTime = ({ name, isDeterministic }: Package) => isDeterministic || name === 'playground'

/** @param timeoutMs for each test */
function slowUnitTests(isVirtual: boolean, timeoutMs: number) {
  const others = PACKAGES.filter((each) => hasVirtualTime(each) !== isVirtual).map(({ name }) => `packages/${name}`)
  return vitest([SLOW, ...withoutFolders(others), `--testTimeout=${timeoutMs}`], VIRTUAL)
}

/** The course suites' scenarios that `npm test` leaves to `npm run test:full`, as filters of `npm run lab`. */
const SLOW_SCENARIOS = ['kv-classic', 'Concurrent4B', 'ManyClients4', 'PersistPartition4B']

/** The scenarios with over 20,000 RPCs each. Only the soak runs them. */
const SOAK_SCENARIOS = [
  'Basic3A',
  'Concurrent3A',
  'OneClient3A',
  'ManyClients3',
  'PersistPartition3A',
  'Linearizable3',
  'SnapshotRecover3B',
]

const lab = (...args: string[]) => script('lab', '--quiet', '--no-build', ...args)

const BUILD = { name: 'build', run: program(script('build')) }

/** `npm test`: every package, and the quick course suites. Needs only Node.js. */
export const quickSuites: readonly Suite[] = [
  BUILD,
  { name: 'lab', overlaps: true, run: program(lab('--skip', [...SLOW_SCENARIOS, ...SOAK_SCENARIOS].join()), VIRTUAL) },
  { name: 'unit', run: vitest(['packages/', ...withoutTiers(SLOW, LONG)], { deadlineMs: 20 * minutes }) },
]

/**
 * `npm run test:full`: what `npm test` omits, except tests/tidy, which `npm run check` runs, and what is left to the soak. The suites in
 * virtual time use all the processor time that they get. Those on real clocks therefore begin when they have ended.
 */
export const fullSuites: readonly Suite[] = [
  BUILD,
  { name: 'sim', overlaps: true, run: program(script('sim', '--no-build', '--seeds', '20'), VIRTUAL) },
  { name: 'sim-commit', overlaps: true, run: program(script('sim', '--no-build', '--from-commit', '--seeds', '10'), VIRTUAL) },
  { name: 'sim-clocks', overlaps: true, run: program(script('sim', '--no-build', '--profile', 'clocks', '--seeds', '40'), VIRTUAL) },
  { name: 'sim-transfers', overlaps: true, run: program(script('sim', '--no-build', '--profile', 'transfers', '--seeds', '120'), VIRTUAL) },
  { name: 'explore', overlaps: true, run: program(script('explore', '--no-build'), VIRTUAL) },
  { name: 'lab-slow', overlaps: true, run: program(lab('--filter', SLOW_SCENARIOS.join(), '--skip', SOAK_SCENARIOS.join()), VIRTUAL) },
  { name: 'unit-virtual', overlaps: true, run: slowUnitTests(true, VIRTUAL.deadlineMs) },
  { name: 'releases', run: program([process.execPath, 'tests/release/released-build.mjs'], { deadlineMs: 25 * minutes }) },
  { name: 'mutants', overlaps: true, run: program(script('mutants', '--no-build', '--quick'), VIRTUAL) },

  {
    name: 'integration',
    waits: true,
    run: vitest([...withoutFolders(['packages', 'tests/tidy']), ...withoutTiers(LONG)], { deadlineMs: 25 * minutes }),
  },
  { name: 'unit-slow', run: slowUnitTests(false, 5 * minutes) },
  { name: 'release', overlaps: true, run: nodeTest('tests/release', { selects: isForGate }) },
  { name: 'docs', overlaps: true, run: nodeTest('tests/docs', { selects: isForGate }) },
  { name: 'process', run: nodeTest('tests/process', { selects: isForGate, env: NO_EXTRA_CAS }) },
]

const freshSeeds = ({ seed, folder }: Progress) =>
  program(script('sim', '--no-build', '--from', seed, '--seeds', '3000', '--demand-marks', '--resume', join(folder, `seeds-${seed}`)), SOAK)

/** The tests that the gate leaves out, because they take long and rarely fail. */
export const longSuites: readonly Suite[] = [
  { name: 'lab-long', run: program(lab('--filter', SOAK_SCENARIOS.join()), SOAK) },
  { name: 'unit-long', run: vitest([LONG, `--testTimeout=${20 * minutes}`], SOAK) },
  { name: 'release-long', run: nodeTest('tests/release', { selects: isForSoak }) },
  { name: 'docs-long', run: nodeTest('tests/docs', { selects: isForSoak }) },
  { name: 'process-long', run: nodeTest('tests/process', { selects: isForSoak, env: NO_EXTRA_CAS }) },
]

/** `npm run soak`: the suites that take hours or use fresh seeds. */
export const soakSuites: readonly Suite[] = [
  BUILD,
  ...longSuites.map(({ name, run }) => resumable(`soak-${name}`, () => run)),
  // Each release of Node.js needs its own build of the previous Balsa. It comes first, because npm may need the extra CAs that the process
  // tests turn off.
  resumable('node-newest', () =>
    program(script('with-node', 'newest', 'node', 'scripts/test.ts', 'releases', 'process', 'process-long'), SOAK),
  ),
  resumable('fresh-seeds', freshSeeds),
  resumable('fresh-transfers', ({ seed }) =>
    program(script('sim', '--no-build', '--profile', 'transfers', '--from', seed, '--seeds', '3000'), SOAK),
  ),
  resumable('fresh-lab', ({ seed }) => program(lab('--seed', seed, '--repeat', '10'), SOAK)),
  resumable('all-searches', () => program(['npm', 'run', 'explore', '--', '--no-build', '--all'], SOAK)),
  resumable('all-mutants', () => program(script('mutants', '--no-build', '--no-table'), SOAK)),
  ...Object.keys(COMPAT_SUITES).map((name) => resumable(`compat-${name}`, () => program(script('compat', name), SOAK))),
]
