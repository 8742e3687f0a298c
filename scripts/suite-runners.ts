// @ts-check
/** Runs a program, Vitest or node:test as a suite, and counts its results. A suite that crashes, hangs or finds no tests has failed. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { root, run, tool } from './processes.mjs'

/**
 * @typedef {object} Counts
 * @property {number} passed
 * @property {number} failed
 * @property {string} output
 * @property {string} [failures] the part of the output that is about failures
 * @property {string} [passedOn] the commit on which a soak suite has passed, if it did not run now
 * @property {string[]} [skipped] the names of the tests for which this machine lacks something
 * @property {{ file: string, elapsedMs: number }[]} [times]
 */

export const minutes = 60_000

/** The Node.js command for suites. Simulations allocate fast, so a larger young generation saves garbage collection time. */
export const NODE = [process.execPath, '--max-semi-space-size=64']

/** How many node:test files run at once. It exceeds the number of cores, because they mostly wait for timers and disks. */
const LANES = Math.min(8, availableParallelism() + 1)

/**
 * Returns a suite that passes if the program exits with 0.
 * @param {readonly string[]} command
 * @param {{ deadlineMs?: number }} [options]
 */
export function program(command, options = {}) {
  return async () => {
    const { exitCode, output } = await run(command, { deadlineMs: 3 * minutes, ...options })
    return exitCode === 0 ? { passed: 1, failed: 0, output } : { passed: 0, failed: 1, output }
  }
}

/**
 * Returns a suite that runs Vitest with these filters and flags, and counts the results in its JSON report.
 * @param {readonly string[]} filters
 * @param {{ deadlineMs?: number, mayBeEmpty?: boolean }} [options]
 */
export function vitest(filters, options = {}) {
  const { deadlineMs = 5 * minutes, mayBeEmpty = false } = options
  return async () => {
    const folder = mkdtempSync(join(tmpdir(), 'balsa-test-'))
    const report = join(folder, 'report.json')
    try {
      const reporters = ['--reporter=dot', '--reporter=json', `--outputFile.json=${report}`]
      const command = [...NODE, tool('vitest'), 'run', '--passWithNoTests', ...reporters, ...filters]
      const { exitCode, output } = await run(command, { deadlineMs })
      return countVitest(readReport(report), exitCode, output, mayBeEmpty)
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  }
}

/** @param {string} path @returns {unknown} null if Vitest exited without writing a report. */
function readReport(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return null
  }
}

/**
 * @typedef {{ name?: string, status: string, startTime?: number, endTime?: number,
 *   assertionResults: { status: string, fullName?: string }[] }} VitestFile
 */

/**
 * @param {unknown} report
 * @param {number} exitCode
 * @param {string} output
 * @param {boolean} mayBeEmpty
 * @returns {Counts}
 */
export function countVitest(report, exitCode, output, mayBeEmpty) {
  if (report === null) return { passed: 0, failed: 1, output: `${output}\nno report: the suite crashed\n` }
  const { testResults } = /** @type {{ testResults: VitestFile[] }} */ (report)
  let passed = 0
  let failed = 0
  const skipped = []
  const times = []
  for (const { name = '', status, startTime = 0, endTime = 0, assertionResults } of testResults) {
    const file = relative(root, name).replaceAll('\\', '/')
    const testsThat = (/** @type {string} */ result) => assertionResults.filter((test) => test.status === result)
    passed += testsThat('passed').length
    // Count a file that cannot be loaded, or whose hooks fail, as one failure, although it has no failed test.
    failed += Math.max(testsThat('failed').length, status === 'failed' ? 1 : 0)
    skipped.push(...testsThat('skipped').map(({ fullName }) => `${file}: ${fullName}`))
    times.push({ file, elapsedMs: endTime - startTime })
  }
  if (passed + failed === 0 && !mayBeEmpty) return { passed, failed: 1, output: `${output}\nno tests found\n` }
  // Count a nonzero exit as a failure even if every test passed, as after an unhandled error.
  if (exitCode !== 0 && failed === 0) failed = 1
  return { passed, failed, skipped, times, output }
}

let freeLanes = LANES
/** @type {(() => void)[]} */
const waiting = []

/** Runs `work` once fewer than LANES test files are running across all suites. @template T @param {() => Promise<T>} work */
async function inLane(work) {
  if (freeLanes > 0) freeLanes--
  else await new Promise((resolve) => waiting.push(() => resolve(undefined)))
  try {
    return await work()
  } finally {
    const next = waiting.shift()
    if (next === undefined) freeLanes++
    else next()
  }
}

/**
 * Returns a suite that runs a folder's `*.test.ts` and `*.test.mjs` files in parallel under node:test, each in its own process.
 * @param {string} folder
 * @param {{ deadlineMs?: number, env?: Record<string, string>, selects?: (file: string) => boolean }} [options]
 *   The deadline is for each file.
 */
export function nodeTest(folder, { deadlineMs = 15 * minutes, env = {}, selects = () => true } = {}) {
  /** @param {string} file @returns {Promise<Counts>} */
  const runFile = async (file) => {
    const { exitCode, output, elapsedMs } = await run([process.execPath, '--test-reporter=tap', file], { deadlineMs, env })
    const counts = countTap(`# ${file}\n${output}`, exitCode)
    return { ...counts, skipped: counts.skipped?.map((name) => `${file}: ${name}`) ?? [], times: [{ file, elapsedMs }] }
  }
  return async () => {
    const files = listTests(folder).filter(selects)
    if (files.length === 0) return { passed: 0, failed: 1, output: `no tests in ${folder}\n` }
    return sum(await Promise.all(files.map((file) => inLane(() => runFile(file)))))
  }
}

/** @param {readonly Counts[]} parts @returns {Counts} */
const sum = (parts) => ({
  passed: parts.reduce((total, { passed }) => total + passed, 0),
  failed: parts.reduce((total, { failed }) => total + failed, 0),
  output: parts.map(({ output }) => output).join(''),
  failures: parts.map(({ failed, failures, output }) => (failed > 0 ? (failures ?? output) : '')).join(''),
  skipped: parts.flatMap(({ skipped = [] }) => skipped),
  times: parts.flatMap(({ times = [] }) => times),
})

/** @param {string} folder */
function listTests(folder) {
  try {
    const names = readdirSync(root + folder).filter((name) => /\.test\.(mjs|ts)$/.test(name))
    return names.sort().map((name) => `${folder}/${name}`)
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code === 'ENOENT') return []
    throw error
  }
}

/** Matches a passing test in TAP output: its name, its result line and its diagnostics. */
const PASSED_TEST = /^(?: *# Subtest: .*\n)?( *)ok \d+ .*\n\1 {2}---\n(?:.*\n)*?\1 {2}\.{3}\n/gm

/** Parses the summary lines of node:test. @param {string} output @param {number} exitCode @returns {Counts} */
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
  const skipped = [...output.matchAll(/^ *ok \d+ - (.*) # SKIP(.*)$/gm)].map(([, name, reason]) => `${name}:${reason}`)
  if (bad === 0) return { passed, failed: exitCode === 0 && passed + skipped.length > 0 ? 0 : 1, skipped, output }
  // Keep what the file printed. It appears as TAP comments between the tests, and may explain the failure.
  return { passed, failed: bad, skipped, output, failures: output.replace(PASSED_TEST, '') }
}
