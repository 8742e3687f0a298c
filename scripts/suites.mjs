// @ts-check
/**
 * The test suites, in the order in which they begin. One line adds one: `vitest(filters)`, `nodeTest(folder)` or
 * `program(command)`. Each has its own deadline; a suite that crashes, hangs or finds no tests counts as failed. A deadline is there to end
 * what hangs: it is at least twice what the suite takes on two cores of the slowest machine that has run it, which has a third of the usual
 * speed.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { root, run, tool } from './processes.mjs'
import { SLOW_TESTS } from './slow-tests.mjs'

/**
 * @typedef {{ passed: number, failed: number, skipped?: number, output: string, failures?: string }} Counts skipped: tests for which this
 * machine lacks something. failures: that part of the output.
 */
/** @typedef {{ name: string, run: () => Promise<Counts>, background?: boolean }} Suite background: the next begins at once. */

const minutes = 60_000

/**
 * For what has virtual time, to which it does not matter how slowly it runs. It gets the CPU time that the other suites leave while they
 * wait for timers and disks, so it may take as long as all of them.
 */
const BACKGROUND = { background: true, deadlineMs: 70 * minutes }

/** The tests trust authorities of their own making. Where a machine names more, every Node.js reads them first: 80 ms each. */
const NO_FURTHER_AUTHORITIES = { NODE_EXTRA_CA_CERTS: '' }

const BUILD = { name: 'build', run: program([process.execPath, 'scripts/build.mjs']) }
/** @param {string} path */
const hasVirtualTime = (path) => /^packages\/(raft|sim)\//.test(path)

/** `npm test`: every package, and the course suites. Needs only Node.js. @type {readonly Suite[]} */
export const quickSuites = [
  BUILD,
  { name: 'lab', ...inBackground([process.execPath, 'scripts/lab.mjs', '--quiet', '--no-build']) },
  {
    name: 'unit',
    run: vitest(['packages/', ...SLOW_TESTS.map((path) => `--exclude=${path.replace(/\/$/, '/**')}`)], { deadlineMs: 20 * minutes }),
  },
]

/** `npm run test:full`: the rest, except tests/tidy, which `npm run check` runs. @type {readonly Suite[]} */
export const fullSuites = [
  BUILD,
  { name: 'build-releases', run: program([process.execPath, 'tests/release/released-build.mjs'], { deadlineMs: 10 * minutes }) },
  { name: 'sim', ...inBackground([process.execPath, 'scripts/sim.mjs', '--no-build', '--seeds', '300']) },
  {
    name: 'unit-slow',
    run: vitest([...SLOW_TESTS.filter((path) => !hasVirtualTime(path)), `--testTimeout=${5 * minutes}`], { deadlineMs: 25 * minutes }),
  },
  { name: 'integration', run: vitest(['--exclude=packages/**', '--exclude=tests/tidy/**'], { deadlineMs: 15 * minutes }) },
  // Only now: each of their steps has a limit of ten minutes, and unit tests leave them hardly any time. `process` mostly waits.
  { name: 'mutants', ...inBackground([process.execPath, 'scripts/mutants.mjs', '--no-build', '--quick']) },
  {
    name: 'unit-virtual',
    background: true,
    run: vitest([...SLOW_TESTS.filter(hasVirtualTime), `--testTimeout=${10 * minutes}`], BACKGROUND),
  },
  { name: 'process', run: nodeTest('tests/process', { deadlineMs: 40 * minutes }) },
  { name: 'docs', run: nodeTest('tests/docs', { deadlineMs: 15 * minutes, env: {} }) },
  { name: 'release', run: nodeTest('tests/release', { deadlineMs: 25 * minutes, env: {} }) },
]

/**
 * A program that has passed when it ends with 0.
 * @param {readonly string[]} command
 * @param {{ deadlineMs?: number, background?: boolean }} [options]
 */
export function program(command, options = {}) {
  return async () => {
    const { exitCode, output } = await run(command, { deadlineMs: 3 * minutes, ...options })
    return exitCode === 0 ? { passed: 1, failed: 0, output } : { passed: 0, failed: 1, output }
  }
}

/** @param {readonly string[]} command */
function inBackground(command) {
  return { background: true, run: program(command, BACKGROUND) }
}

/**
 * Vitest with these filters and flags. Counted from its JSON report, not from its text.
 * @param {readonly string[]} filters
 * @param {{ deadlineMs?: number, mayBeEmpty?: boolean, background?: boolean }} [options]
 */
export function vitest(filters, options = {}) {
  const { deadlineMs = 5 * minutes, mayBeEmpty = false, background = false } = options
  return async () => {
    const folder = mkdtempSync(join(tmpdir(), 'balsa-test-'))
    const report = join(folder, 'report.json')
    try {
      const reporters = ['--reporter=dot', '--reporter=json', `--outputFile.json=${report}`]
      const command = [tool('vitest'), 'run', '--passWithNoTests', ...reporters, ...filters]
      const { exitCode, output } = await run(command, { deadlineMs, background })
      return countVitest(readReport(report), exitCode, output, mayBeEmpty)
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  }
}

/** @param {string} path @returns {unknown} null when vitest ended before it wrote one. */
function readReport(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return null
  }
}

/**
 * @param {unknown} report
 * @param {number} exitCode
 * @param {string} output
 * @param {boolean} mayBeEmpty
 * @returns {Counts}
 */
export function countVitest(report, exitCode, output, mayBeEmpty) {
  if (report === null) return { passed: 0, failed: 1, output: `${output}\nno report: the suite crashed\n` }
  const { testResults } = /** @type {{ testResults: { status: string, assertionResults: { status: string }[] }[] }} */ (report)
  let passed = 0
  let failed = 0
  let skipped = 0
  for (const file of testResults) {
    const failures = file.assertionResults.filter((test) => test.status === 'failed').length
    passed += file.assertionResults.filter((test) => test.status === 'passed').length
    skipped += file.assertionResults.filter((test) => test.status === 'skipped').length
    // A file that cannot be loaded, or whose hooks fail, has no failed test of its own.
    failed += failures === 0 && file.status === 'failed' ? 1 : failures
  }
  if (passed + failed === 0 && !mayBeEmpty) return { passed, failed: 1, output: `${output}\nno tests found\n` }
  // Unhandled errors fail the run, although every test passed.
  if (exitCode !== 0 && failed === 0) failed = 1
  return { passed, failed, skipped, output }
}

/**
 * The `*.test.mjs` of a folder under node:test, one file after the other: they start processes and would disturb each other.
 * @param {string} folder
 * @param {{ deadlineMs?: number, mayBeEmpty?: boolean, env?: Record<string, string> }} [options]
 */
export function nodeTest(folder, options = {}) {
  const { deadlineMs = 5 * minutes, mayBeEmpty = false, env = NO_FURTHER_AUTHORITIES } = options
  return async () => {
    const files = listTests(folder)
    if (files.length === 0) return { passed: 0, failed: mayBeEmpty ? 0 : 1, output: `no *.test.mjs in ${folder}\n` }
    const command = [process.execPath, '--test', '--test-concurrency=1', '--test-reporter=tap', ...files]
    const { exitCode, output } = await run(command, { deadlineMs, env })
    return countTap(output, exitCode)
  }
}

/** @param {string} folder */
function listTests(folder) {
  try {
    const names = readdirSync(root + folder).filter((name) => name.endsWith('.test.mjs'))
    return names.sort().map((name) => join(folder, name))
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code === 'ENOENT') return []
    throw error
  }
}

/** In TAP: its name, its result, and what is said about it. */
const PASSED_TEST = /^(?: *# Subtest: .*\n)?( *)ok \d+ .*\n\1 {2}---\n(?:.*\n)*?\1 {2}\.{3}\n/gm

/** Reads the closing lines of node:test. @param {string} output @param {number} exitCode @returns {Counts} */
export function countTap(output, exitCode) {
  /** @param {string} label */
  const count = (label) => {
    const found = [...output.matchAll(new RegExp(`^# ${label} (\\d+)$`, 'gm'))].at(-1)?.[1]
    return found === undefined ? undefined : Number(found)
  }
  const passed = count('pass')
  const failed = count('fail')
  const cancelled = count('cancelled')
  if (passed === undefined || failed === undefined || cancelled === undefined) {
    return { passed: 0, failed: 1, output: `${output}\nno closing lines: the suite crashed\n` }
  }
  const bad = failed + cancelled
  const skipped = count('skipped') ?? 0
  if (bad === 0) return { passed, failed: exitCode === 0 ? 0 : 1, skipped, output }
  // What a file has printed stands between its tests, as comments, and may tell why.
  return { passed, failed: bad, skipped, output, failures: output.replace(PASSED_TEST, '') }
}
