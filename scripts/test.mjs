#!/usr/bin/env node
// @ts-check
/**
 * `npm test [-- suite ...]`: the quick suites of suites.mjs, or the named ones; with `--full`, the others. The output of a suite is
 * shown when something in it failed, or with `--verbose`. The last line is always `N passed, N failed`.
 */
import { seconds } from './processes.mjs'
import { fullSuites, quickSuites } from './suites.mjs'

const words = process.argv.slice(2)
const verbose = words.includes('--verbose')
const wanted = words.filter((word) => word !== '--verbose' && word !== '--full')
const suites = wanted.length > 0 ? [...new Set([...quickSuites, ...fullSuites])] : words.includes('--full') ? fullSuites : quickSuites
const unknown = wanted.filter((name) => !suites.some((suite) => suite.name === name))
if (unknown.length > 0) {
  console.error(`test: no suite named ${unknown.join(', ')}. Suites: ${suites.map((suite) => suite.name).join(', ')}`)
  process.exit(2)
}

/** @param {import('./suites.mjs').Suite} suite */
async function runSuite(suite) {
  try {
    return await suite.run()
  } catch (error) {
    return { passed: 0, failed: 1, output: error instanceof Error ? `${error.stack}\n` : String(error) }
  }
}

/** The longest suites take minutes, and say nothing by themselves. */
const SIGN_OF_LIFE_MS = 60_000

let passed = 0
let failed = 0

/** @param {import('./suites.mjs').Suite} suite */
async function runAndTell(suite) {
  const started = performance.now()
  const tellOfLife = () => console.log(`      ${suite.name.padEnd(12)} running for ${seconds(performance.now() - started)}`)
  const signs = suite.background === true ? undefined : setInterval(tellOfLife, SIGN_OF_LIFE_MS)
  const counts = await runSuite(suite)
  clearInterval(signs)
  if (verbose || counts.failed > 0) console.log(`\n${(verbose ? counts.output : (counts.failures ?? counts.output)).trimEnd()}\n`)
  const verdict = counts.failed > 0 ? 'FAIL' : counts.passed === 0 ? 'none' : 'ok  '
  const elapsed = seconds(performance.now() - started)
  console.log(
    `${verdict}  ${suite.name.padEnd(12)} ${String(counts.passed).padStart(5)} passed ${String(counts.failed).padStart(4)} failed  ${elapsed.padStart(8)}` +
      (counts.skipped ? `  ${counts.skipped} skipped on this machine` : '') +
      (suite.background === true ? '  in the background' : ''),
  )
  for (const [, name, reason] of counts.output.matchAll(/^ *ok \d+ - (.*) # SKIP(.*)$/gm)) console.log(`      skipped: ${name}:${reason}`)
  passed += counts.passed
  failed += counts.failed
}

const begun = []
for (const suite of suites) {
  if (wanted.length > 0 && !wanted.includes(suite.name)) continue
  const told = runAndTell(suite)
  begun.push(told)
  if (suite.background !== true) await told
}
await Promise.all(begun)

// Not process.exit: what is still on its way to a pipe must arrive.
process.exitCode = failed > 0 || passed === 0 ? 1 : 0
console.log(`\n${passed} passed, ${failed} failed`)
