// @ts-check
/**
 * `npm run bench:beside -- OTHER [--keys N] [--seconds S]`: the puts of `bench:store` here, as a multiple of those in another checkout, in
 * which `npm ci` has run. A shared machine changes its speed by more within a minute than most changes of the code do. So both run at the
 * same time and take turns: each is stopped (SIGSTOP) while the other has the machine. That leaves nothing to say of delays; nor of reads,
 * which are over too soon to be at the same time in both.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { joinModules } from './join-modules.mjs'
import { build, root, run, signalGroup } from './processes.mjs'

/** Long beside what is under way on the disk when a turn ends. */
const TURN_MS = 500
const DEADLINE_MS = 3_600_000
const RATES = /** @type {const} */ ([
  ['puts to popular keys', /([\d,]+) applied puts.*popular/],
  ['puts to random keys', /([\d,]+) applied puts.*random keys/],
])

/** @param {string} message @param {number} exitCode @returns {never} */
function fail(message, exitCode) {
  process.stderr.write(`${message}\n`)
  process.exit(exitCode)
}

/** The command that runs its benchmark, on data of its own. @param {string} checkout @param {readonly string[]} options */
async function prepare(checkout, options) {
  await build([process.execPath, join(checkout, 'scripts', 'build.mjs')])
  const directory = mkdtempSync(join(root, '.bench-'))
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  const program = join(checkout, '.bench', 'store.mjs')
  await joinModules(join(checkout, 'bench', 'store.mjs'), program)
  return [process.execPath, program, ...options, '--directory', directory]
}

/**
 * What each has printed. The turns of one that has ended stay empty, or the other would be twice as fast at its end.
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
// By itself, so that both begin to measure at about the same time, however long each takes to load.
console.log('Both load their keys.')
await inTurns(commands, 'restart')
console.log(`Both are measured, in turns of ${TURN_MS} ms.`)
const outputs = await inTurns(commands, 'popular,random')
for (const [name, pattern] of RATES) {
  const [here = 0, there = 0] = outputs.map((output) => {
    const rate = pattern.exec(output)?.[1] ?? fail(`No rate of ${name} is in this:\n${output}`, 1)
    return commands.length * Number(rate.replaceAll(',', ''))
  })
  console.log(
    `  ${name.padEnd(21)} ${(here / there).toFixed(3)} x   ${here.toLocaleString('en')}/s here, ${there.toLocaleString('en')}/s there`,
  )
}
if (outputs.some((output) => output.includes('does not stay in the page cache')))
  console.log('  A data file did not stay in the page cache: this compares the disk.')
