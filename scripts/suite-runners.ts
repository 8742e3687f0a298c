/** Runs a program, Vitest or node:test as a suite, and counts its results. A suite that crashes, hangs or finds no tests has failed. */
import { mkdtempDisposableSync, readdirSync, readFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { root, run, tool } from './processes.mjs'

export interface Counts {
  passed: number
  failed: number
  output: string
  /** The part of the output that is about failures. */
  failures?: string
  /** The commit on which a soak suite has passed, if it did not run now. */
  passedOn?: string
  /** The names of the tests for which this machine lacks something. */
  skipped?: string[]
  times?: { file: string; elapsedMs: number }[]
}

export const minutes = 60_000

/** The Node.js command for suites. Simulations allocate fast, so a larger young generation saves garbage collection time. */
export const NODE = [process.execPath, '--max-semi-space-size=64']

/** How many node:test files run at once. It exceeds the number of cores, because they mostly wait for timers and disks. */
const LANES = Math.min(8, availableParallelism() + 1)

/** Returns a suite that passes if the program exits with 0. */
export function program(command: readonly string[], options: { deadlineMs?: number } = {}) {
  return async () => {
    const { exitCode, output } = await run(command, { deadlineMs: 3 * minutes, ...options })
    return exitCode === 0 ? { passed: 1, failed: 0, output } : { passed: 0, failed: 1, output }
  }
}

/** Returns a suite that runs Vitest with these filters and flags, and counts the results in its JSON report. */
export function vitest(filters: readonly string[], options: { deadlineMs?: number; mayBeEmpty?: boolean } = {}) {
  const { deadlineMs = 5 * minutes, mayBeEmpty = false } = options
  return async () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'balsa-test-'))
    const folder = scratch.path
    const report = join(folder, 'report.json')
    const reporters = ['--reporter=dot', '--reporter=json', `--outputFile.json=${report}`]
    const command = [...NODE, tool('vitest'), 'run', '--passWithNoTests', ...reporters, ...filters]
    const { exitCode, output } = await run(command, { deadlineMs })
    return countVitest(readReport(report), exitCode, output, mayBeEmpty)
  }
}

/** @returns null if Vitest exited without writing a report. */
function readReport(path: string): unknown {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return null
  }
}

interface VitestFile {
  name?: string
  status: string
  startTime?: number
  endTime?: number
  assertionResults: { status: string; fullName?: string }[]
}

export function countVitest(report: unknown, exitCode: number, output: string, mayBeEmpty: boolean): Counts {
  if (report === null) return { passed: 0, failed: 1, output: `${output}\nno report: the suite crashed\n` }
  const { testResults } = report as { testResults: VitestFile[] }
  let passed = 0
  let failed = 0
  const skipped = []
  const times = []
  for (const { name = '', status, startTime = 0, endTime = 0, assertionResults } of testResults) {
    const file = relative(root, name).replaceAll('\\', '/')
    const testsThat = (result: string) => assertionResults.filter((test) => test.status === result)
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
const waiting: (() => void)[] = []

/** Runs `work` once fewer than LANES test files are running across all suites. */
async function inLane<T>(work: () => Promise<T>) {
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
 * @param options The deadline is for each file.
 */
export function nodeTest(
  folder: string,
  {
    deadlineMs = 15 * minutes,
    env = {},
    selects = () => true,
  }: { deadlineMs?: number; env?: Record<string, string>; selects?: (file: string) => boolean } = {},
) {
  const runFile = async (file: string): Promise<Counts> => {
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

const sum = (parts: readonly Counts[]): Counts => ({
  passed: parts.reduce((total, { passed }) => total + passed, 0),
  failed: parts.reduce((total, { failed }) => total + failed, 0),
  output: parts.map(({ output }) => output).join(''),
  failures: parts.map(({ failed, failures, output }) => (failed > 0 ? (failures ?? output) : '')).join(''),
  skipped: parts.flatMap(({ skipped = [] }) => skipped),
  times: parts.flatMap(({ times = [] }) => times),
})

function listTests(folder: string) {
  try {
    const names = readdirSync(root + folder).filter((name) => /\.test\.(mjs|ts)$/.test(name))
    return names.sort().map((name) => `${folder}/${name}`)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

/** Matches a passing test in TAP output: its name, its result line and its diagnostics. */
const PASSED_TEST = /^(?: *# Subtest: .*\n)?( *)ok \d+ .*\n\1 {2}---\n(?:.*\n)*?\1 {2}\.{3}\n/gm

/** Parses the summary lines of node:test. */
export function countTap(output: string, exitCode: number): Counts {
  const count = (label: string) => {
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
