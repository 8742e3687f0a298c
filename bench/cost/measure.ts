/** Runs loads in a process of their own, and returns what one call costs. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { readProfile } from './callgrind.ts'
import { type Counts, dividedBy, minus } from './counts.ts'
import { METERS, PROFILE } from './meters.ts'
import type { QuickRun } from './quick-run.ts'
import type { Run, Totals } from './run.ts'
import { readTrace } from './strace.ts'

/** A run creates its directory in `scratch`. */
type In<Given> = Omit<Given, 'directory' | 'meter'> & { readonly scratch: string }
export type Plan = In<Run>

/**
 * A full collection discards optimized code, and its marking slows every write to an object. One in the counted calls adds a third to
 * their own instructions, so the heap is too large to need one.
 */
const NO_FULL_COLLECTION = ['--initial-old-space-size=2048', '--external-memory-accounted-in-global-limit', '--no-incremental-marking']
/** With these, V8 compiles and collects on the main thread, and at the same points in each run. */
const STEADY_V8 = [
  '--predictable',
  '--predictable-gc-schedule',
  '--no-minor-gc-task',
  '--random-seed=1',
  '--hash-seed=1',
  ...NO_FULL_COLLECTION,
]
/** Optimized code allocates less, so a count would depend on when V8 has optimized each function. These need no warm-up. */
const UNOPTIMIZED = ['--no-turbofan', '--no-maglev', '--always-sparkplug']
const CALLGRIND = ['valgrind', '-q', '--tool=callgrind', '--instr-atstart=no', `--callgrind-out-file=${PROFILE}`]
/** Short calls would use a copy of V8's built-in functions, which has no symbols. */
const NAMED_CODE = ['--perf-basic-prof', '--perf-basic-prof-path=.', '--no-short-builtin-calls']
const STRACE = ['strace', '-f', '-qq', '-e', 'raw=all', '-o', 'trace']

/** Ends a run, and the members that it has started. */
function killGroup(pid: number) {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // They have all ended.
  }
}

/** Starts a program of this folder with `command` in `cwd`, and returns its last line of output. */
async function outputOf([program = '', ...flags]: readonly string[], file: string, cwd: string, run: object): Promise<string> {
  const args = [...flags, join(import.meta.dirname, file), JSON.stringify({ ...run, directory: join(cwd, 'data') })]
  const child = spawn(program, args, { cwd, detached: true, env: { PATH: process.env['PATH'] }, stdio: ['ignore', 'pipe', 'inherit'] })
  await once(child, 'spawn')
  const kill = () => killGroup(child.pid as number)
  process.prependListener('exit', kill)
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit').finally(kill)])
  process.off('exit', kill)
  if (code !== 0) throw new Error(`this run has failed: ${JSON.stringify(run)}`)
  return output.trimEnd().split('\n').at(-1) ?? ''
}

const directoryIn = (scratch: string) => mkdtempDisposableSync(join(scratch, 'run-'))

const totalsOf = async (command: readonly string[], cwd: string, plan: Plan, meter: Run['meter']): Promise<Totals> =>
  JSON.parse(await outputOf(command, 'run.ts', cwd, { ...plan, meter }))

/** Returns the instructions of one call, by function. */
export async function instructionsOf(plan: Plan): Promise<Counts> {
  using directory = directoryIn(plan.scratch)
  const command = [...CALLGRIND, process.execPath, ...STEADY_V8, ...NAMED_CODE]
  const { pid, idle, busy } = await totalsOf(command, directory.path, plan, 'instructions')
  const read = (name = '') => readFileSync(join(directory.path, name), 'utf8')
  const profileOf = (file: Counts) => readProfile(read(Object.keys(file)[0]), read(`perf-${pid}.map`))
  return dividedBy(minus(profileOf(busy), profileOf(idle)), plan.calls)
}

/** Returns the system calls of one call, by name. */
export async function systemCallsOf(plan: Plan): Promise<Counts> {
  using directory = directoryIn(plan.scratch)
  const { busy: threads } = await totalsOf([...STRACE, process.execPath], directory.path, plan, 'systemCalls')
  return dividedBy(readTrace(readFileSync(join(directory.path, 'trace'), 'utf8'), new Set(Object.keys(threads))), plan.calls)
}

/** Returns one call's share of what a meter counts without a tool. */
export async function countsOf(plan: Plan, meter: Exclude<Run['meter'], 'instructions' | 'systemCalls'>): Promise<Counts> {
  using directory = directoryIn(plan.scratch)
  const flags = METERS[meter].isVirtual ? STEADY_V8 : []
  const { idle, busy } = await totalsOf([process.execPath, ...flags], directory.path, plan, meter)
  return dividedBy(minus(busy, idle), plan.calls)
}

/** Returns the bytes that one call of each load allocates without V8's optimizers. That is more than `countsOf` finds, but quick. */
export async function unoptimizedBytesOf(plan: In<QuickRun>): Promise<Counts> {
  using directory = directoryIn(plan.scratch)
  return JSON.parse(await outputOf([process.execPath, ...STEADY_V8, ...UNOPTIMIZED, '--expose-gc'], 'quick-run.ts', directory.path, plan))
}
