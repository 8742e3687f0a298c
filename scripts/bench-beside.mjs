// @ts-check
/**
 * `npm run bench:beside -- OTHER [--keys N] [--seconds S]`: compares the put rate of `bench:store` with that of another checkout, in which
 * `npm ci` has run.
 *
 * A shared machine's speed varies more within a minute than most code changes gain. So both benchmarks run at once, and SIGSTOP lets only
 * one use the CPU at a time. That method cannot measure latency, or reads, which finish too soon to overlap.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { joinModules } from './join-modules.mjs'
import { build, root, run, signalGroup } from './processes.mjs'

/** How long each benchmark runs before the other resumes. Disk writes that are pending at a switch take far less time than this. */
const TURN_MS = 500
const DEADLINE_MS = 3_600_000
const RATES = /** @type {const} */ ([
  ['puts to popular keys', /([\d,]+) applied puts.*Zipf/],
  ['puts to random keys', /([\d,]+) applied puts.*random keys/],
])

/** @param {string} message @param {number} exitCode @returns {never} */
function fail(message, exitCode) {
  process.stderr.write(`${message}\n`)
  process.exit(exitCode)
}

/**
 * Builds a checkout, and returns the command that runs its benchmark in a new directory.
 * @param {string} checkout @param {readonly string[]} options
 */
async function prepare(checkout, options) {
  await build([process.execPath, join(checkout, 'scripts', 'build.mjs')])
  const directory = mkdtempSync(join(root, '.bench-'))
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  const program = join(checkout, '.bench', 'store.mjs')
  await joinModules(join(checkout, 'bench', 'store.mjs'), program)
  return [process.execPath, program, ...options, '--directory', directory]
}

/**
 * Runs the commands in alternating time slices, and returns their outputs. A finished command still gets its slices, because the other
 * command's rate would otherwise double.
 * @param {readonly string[][]} commands @param {string} parts
 */
async function inTurns(commands, parts) {
  /** @type {number[]} */
  const groups = []
  const onStart = (/** @type {number} */ group) => void groups.push(group)
  const runs = commands.map((command) => run([...command, '--only', parts], { deadlineMs: DEADLINE_MS, onStart }))
  let turn = 0
  const timer = setInterval(() => {
    turn = (turn + 1) % groups.length
    for (const [at, group] of groups.entries()) signalGroup(group, at === turn ? 'SIGCONT' : 'SIGSTOP')
  }, TURN_MS)
  const finished = await Promise.all(runs)
  clearInterval(timer)
  return finished.map(({ exitCode, output }) => (exitCode === 0 ? output : fail(output, exitCode)))
}

const [given, ...options] = process.argv.slice(2)
const other = resolve(process.env.INIT_CWD ?? '.', given ?? '')
if (given === undefined || !['bench/store.mjs', 'node_modules'].every((name) => existsSync(join(other, name))))
  fail('Name a checkout in which `npm ci` has run: npm run bench:beside -- OTHER [--keys N] [--seconds S]', 2)

const commands = [await prepare(root, options), await prepare(other, options)]
// Load the keys in a separate step, so that both measurements start at about the same time.
console.log('Both load their keys.')
await inTurns(commands, 'restart')
console.log(`Both are measured, in turns of ${TURN_MS} ms.`)
const outputs = await inTurns(commands, 'popular,random')
for (const [name, pattern] of RATES) {
  const [here = 0, there = 0] = outputs.map((output) => {
    const rate = pattern.exec(output)?.[1] ?? fail(`No rate of ${name} in this output:\n${output}`, 1)
    return commands.length * Number(rate.replaceAll(',', ''))
  })
  console.log(
    `  ${name.padEnd(21)} ${(here / there).toFixed(3)} x   ${here.toLocaleString('en')}/s here, ${there.toLocaleString('en')}/s there`,
  )
}
if (outputs.some((output) => output.includes('does not stay in the page cache')))
  console.log('  A data file did not stay in the page cache: this compares the disk.')
