#!/usr/bin/env node
/**
 * `npm test [-- suite ...]`: the quick suites of suites.ts, or the named ones. The last line is always `N passed, N failed`.
 *
 *   --full      the suites of `npm run test:full`
 *   --soak      the suites of `npm run soak`
 *   --times     prints how long each test file took
 *   --verbose   prints all output, not only that of failures
 */
import { seconds } from './processes.mjs'
import type { Counts } from './suite-runners.ts'
import { fullSuites, longSuites, quickSuites, soakSuites, type Suite } from './suites.ts'

const FLAGS = ['--full', '--soak', '--times', '--verbose']
const words = process.argv.slice(2)
const [full, soak, showsTimes, verbose] = FLAGS.map((flag) => words.includes(flag))
const wanted = words.filter((word) => !FLAGS.includes(word))
const all = [...new Set([...quickSuites, ...fullSuites, ...longSuites, ...soakSuites])]
const unknown = wanted.filter((name) => !all.some((suite) => suite.name === name))
if (unknown.length > 0) {
  console.error(`test: no suite named ${unknown.join(', ')}. Suites: ${all.map((suite) => suite.name).join(', ')}`)
  process.exit(2)
}
const tier = soak ? soakSuites : full ? fullSuites : quickSuites
const suites = wanted.length > 0 ? all.filter((suite) => wanted.includes(suite.name)) : tier

async function runSuite(suite: Suite): Promise<Counts> {
  try {
    return await suite.run(wanted.length > 0)
  } catch (error) {
    return { passed: 0, failed: 1, output: error instanceof Error ? `${error.stack}\n` : String(error) }
  }
}

/** The interval between progress lines. The longest suites take minutes, and print nothing themselves. */
const PROGRESS_MS = 60_000

let passed = 0
let failed = 0
const running = new Set<string>()
const times: { file: string; elapsedMs: number }[] = []
/** The output of all failures. It is printed again after the list of times, so that the tail of a truncated log shows it. */
let failures = ''

async function runAndReport(suite: Suite) {
  const started = performance.now()
  running.add(suite.name)
  const { skipped = [], ...counts } = await runSuite(suite)
  running.delete(suite.name)
  const failure = counts.failed > 0 ? `\nFailures of ${suite.name}:\n${(counts.failures ?? counts.output).trimEnd()}\n` : ''
  if (verbose || failure !== '') console.log(verbose ? `\n${counts.output.trimEnd()}\n` : failure)
  failures += failure
  const verdict = counts.failed > 0 ? 'FAIL' : counts.passed === 0 ? 'none' : 'ok  '
  const elapsed = seconds(performance.now() - started)
  console.log(
    `${verdict}  ${suite.name.padEnd(12)} ${String(counts.passed).padStart(5)} passed ${String(counts.failed).padStart(4)} failed  ${elapsed.padStart(8)}` +
      (skipped.length > 0 ? `  ${skipped.length} skipped on this machine` : ''),
  )
  if (counts.passedOn !== undefined) console.log(`      on ${counts.passedOn}; to repeat it: npm test -- ${suite.name}`)
  for (const name of skipped) console.log(`      skipped: ${name}`)
  times.push(...(counts.times ?? []))
  passed += counts.passed
  failed += counts.failed
}

const progress = setInterval(() => console.log(`      after ${seconds(performance.now())}: ${[...running].join(', ')}`), PROGRESS_MS)
const begun = []
for (const suite of suites) {
  if (suite.waits === true) await Promise.all(begun)
  const reported = runAndReport(suite)
  begun.push(reported)
  if (suite.overlaps !== true) await reported
}
await Promise.all(begun)
clearInterval(progress)

if (showsTimes)
  for (const { file, elapsedMs } of times.sort((a, b) => b.elapsedMs - a.elapsedMs))
    console.log(`${seconds(elapsedMs).padStart(9)}  ${file}`)
// Do not call process.exit, which would drop output that is still buffered for a pipe.
process.exitCode = failed > 0 || passed === 0 ? 1 : 0
console.log(`${showsTimes ? failures : ''}\n${passed} passed, ${failed} failed`)
