// @ts-check
/** The child processes of the mutation runner: a simulator worker, and Vitest with a mutant applied. */
import { fork, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { root, tool } from '../../scripts/processes.mjs'

const here = (/** @type {string} */ name) => fileURLToPath(new URL(name, import.meta.url))

/** @typedef {{ invariant: string | null, message: string, tail: readonly string[], traceHash?: string, cpuMs?: number }} Outcome */

/** The CPU time after which a simulator run counts as hung. A run usually takes a second or two. */
const RUN_LIMIT_CPU_MS = 60_000
/** The wall-clock limit, for systems that do not report a process's CPU time. */
const RUN_LIMIT_MS = 600_000
const POLL_INTERVAL_MS = 2000
const CLOCK_TICK_MS = 10
/** The limit for one Vitest run, which may cover a whole package. */
const TESTS_LIMIT_MS = 600_000
/** V8 flags for workers. A larger young generation saves copying. Inlining is off, because a few seeds do not repay its compile time. */
const NODE_FLAGS = ['--max-old-space-size=1500', '--max-semi-space-size=64', '--min-semi-space-size=32', '--no-turbo-inlining']

/** Vitest's report has only an error's stack. For a test's time limit, that begins with a placeholder instead of the message. */
const TIMEOUT_MESSAGE = /^Error: (STACK_TRACE_ERROR|(Test |Hook )?timed out)/
const TIMED_OUT = ' (timed out)'
const NO_REPORT = ': does not end or does not load'

/** Whether only a time limit caught a mutant, which a busy machine can cause too. @param {{ by: string }} result */
export const isTimeout = ({ by }) => by === 'never-ends' || by.endsWith(TIMED_OUT) || by.endsWith(NO_REPORT)

/** Returns a process's CPU time, or null if the system does not report it. @param {number | undefined} pid */
function computedMs(pid) {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const [, , , , , , , , , , , user = '', system = ''] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return (Number(user) + Number(system)) * CLOCK_TICK_MS
  } catch {
    return null
  }
}

/** A worker process that runs seeds one at a time, with or without a mutant. */
export class SeedRunner {
  #mutant
  /** @type {import('node:child_process').ChildProcess | null} */
  #child = null

  /** @param {string} mutant Empty for the clean build. */
  constructor(mutant) {
    this.#mutant = mutant
  }

  /** @param {string} profile @param {number} seed @param {boolean} [quiet] without the stack of errors @returns {Promise<Outcome>} */
  async run(profile, seed, quiet = true) {
    const child = (this.#child ??= await this.#start())
    return new Promise((resolve) => {
      const end = (/** @type {Outcome} */ outcome) => {
        clearInterval(timer)
        child.removeAllListeners()
        if (outcome.invariant === 'never-ends' || outcome.invariant === 'crash') this.stop()
        resolve(outcome)
      }
      // Count timer ticks instead of elapsed time, so that suspending the runner does not look like a hang.
      let ticks = 0
      const before = computedMs(child.pid)
      const timer = setInterval(() => {
        const computed = before === null ? null : (computedMs(child.pid) ?? 0) - before
        const tooLong = ++ticks * POLL_INTERVAL_MS > RUN_LIMIT_MS || (computed !== null && computed > RUN_LIMIT_CPU_MS)
        if (tooLong) end({ invariant: 'never-ends', message: `the run computed for more than ${RUN_LIMIT_CPU_MS / 1000} s`, tail: [] })
      }, POLL_INTERVAL_MS)
      child.once('message', (message) => end(/** @type {Outcome} */ (message)))
      child.once('exit', (code, signal) => end({ invariant: 'crash', message: `the process ended with ${code ?? signal}`, tail: [] }))
      child.send({ profile, seed, quiet })
    })
  }

  /** @returns {Promise<import('node:child_process').ChildProcess>} */
  #start() {
    const child = fork(here('worker.mjs'), [], {
      execArgv: ['--import', new URL('preload.mjs', import.meta.url).href, ...NODE_FLAGS],
      env: { ...process.env, BALSA_MUTANT: this.#mutant },
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    let stderr = ''
    child.stderr?.on('data', (data) => (stderr = (stderr + data).slice(-4000)))
    return new Promise((resolve, reject) => {
      child.once('message', () => {
        child.removeAllListeners()
        resolve(child)
      })
      child.once('exit', () => reject(new Error(`the runner of ${this.#mutant || 'the clean build'} does not start:\n${stderr}`)))
    })
  }

  stop() {
    this.#child?.removeAllListeners()
    this.#child?.kill('SIGKILL')
    this.#child = null
  }
}

/**
 * Runs these test files or folders with a mutant applied. Returns the first failing test, or null if all pass.
 * @param {string} mutant @param {readonly string[]} files
 * @returns {Promise<string | null>}
 */
export async function failingTest(mutant, files) {
  const folder = mkdtempSync(join(tmpdir(), 'balsa-mutant-'))
  const report = join(folder, 'report.json')
  let wasSuspended = false
  const onResume = () => (wasSuspended = true)
  process.on('SIGCONT', onResume)
  try {
    const args = ['run', '--config', here('vitest.config.mjs'), '--bail=1', '--reporter=json', `--outputFile=${report}`, ...files]
    const code = await new Promise((resolve) => {
      const child = spawn(tool('vitest'), args, {
        cwd: root,
        env: { ...process.env, BALSA_MUTANT: mutant },
        stdio: 'ignore',
      })
      const timer = setTimeout(() => child.kill('SIGKILL'), TESTS_LIMIT_MS)
      child.once('exit', (status) => {
        clearTimeout(timer)
        resolve(status)
      })
    })
    if (code === 0) return null
    // Rerun the tests if the runner was suspended, because a timeout during the suspension does not count as catching the mutant.
    return wasSuspended ? await failingTest(mutant, files) : nameOfFailure(report, files)
  } finally {
    process.off('SIGCONT', onResume)
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @param {string} report @param {readonly string[]} files */
function nameOfFailure(report, files) {
  try {
    const { testResults } = JSON.parse(readFileSync(report, 'utf8'))
    for (const { name, assertionResults } of testResults) {
      const failed = assertionResults.find((/** @type {{ status: string }} */ test) => test.status === 'failed')
      if (failed === undefined) continue
      const suffix = TIMEOUT_MESSAGE.test(failed.failureMessages[0] ?? '') ? TIMED_OUT : ''
      return `${String(name).replace(root, '')}: ${failed.fullName}${suffix}`
    }
  } catch {
    // Vitest wrote no report: it hung, or the mutant broke the loading of a file.
  }
  return `${files[0]}${NO_REPORT}`
}
