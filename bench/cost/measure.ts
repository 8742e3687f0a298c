/** Runs a load in a process of its own, and returns what one call costs. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { readProfile } from './callgrind.ts'
import { type Counts, dividedBy } from './counts.ts'
import { type Load, nameOf } from './loads.ts'
import { METERS } from './meters.ts'
import type { Run } from './run.ts'
import { readTrace } from './strace.ts'

export interface Plan extends Load {
  /** The built checkout. */
  readonly from: string
  /** Where the run may create its directory. */
  readonly scratch: string
  readonly warmUpCalls: number
  readonly calls: number
}

/** With these, V8 compiles and collects on the main thread, and at the same points in each run. */
const STEADY_V8 = ['--predictable', '--predictable-gc-schedule', '--random-seed=1', '--hash-seed=1']
const CALLGRIND = ['valgrind', '-q', '--tool=callgrind', '--instr-atstart=no', '--callgrind-out-file=profile']
const STRACE = ['strace', '-f', '-qq', '-e', 'raw=all', '-o', 'trace']
/** Short calls would use a copy of V8's built-in functions, which has no symbols. */
const NAMED_CODE = ['--perf-basic-prof', '--perf-basic-prof-path=.', '--no-short-builtin-calls']

/** Ends a run, and the members that it has started. */
function killGroup(pid: number) {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // They have all ended.
  }
}

/** Starts run.ts with `command` in `cwd`, and returns the totals that it prints. */
async function totalsOf([program = '', ...args]: readonly string[], cwd: string, plan: Plan, meter: Run['meter']): Promise<Counts> {
  const run: Run = { ...plan, meter, directory: join(cwd, 'data') }
  const command = [...args, join(import.meta.dirname, 'run.ts'), JSON.stringify(run)]
  const child = spawn(program, command, { cwd, detached: true, env: { PATH: process.env['PATH'] }, stdio: ['ignore', 'pipe', 'inherit'] })
  await once(child, 'spawn')
  const kill = () => killGroup(child.pid as number)
  process.prependListener('exit', kill)
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit').finally(kill)])
  process.off('exit', kill)
  if (code !== 0) throw new Error(`${nameOf(plan)} has failed on ${plan.from}`)
  return JSON.parse(output.trimEnd().split('\n').at(-1) ?? '')
}

const directoryFor = ({ scratch }: Plan) => mkdtempDisposableSync(join(scratch, 'run-'))

/** Returns the instructions of one call, by function. */
export async function instructionsOf(plan: Plan): Promise<Counts> {
  using directory = directoryFor(plan)
  const { pid } = await totalsOf([...CALLGRIND, process.execPath, ...STEADY_V8, ...NAMED_CODE], directory.path, plan, 'instructions')
  const read = (name: string) => readFileSync(join(directory.path, name), 'utf8')
  return dividedBy(readProfile(read('profile'), read(`perf-${pid}.map`)), plan.calls)
}

/** Returns the system calls of one call, by name. */
export async function systemCallsOf(plan: Plan): Promise<Counts> {
  using directory = directoryFor(plan)
  const threads = await totalsOf([...STRACE, process.execPath], directory.path, plan, 'systemCalls')
  return dividedBy(readTrace(readFileSync(join(directory.path, 'trace'), 'utf8'), new Set(Object.keys(threads))), plan.calls)
}

/** Returns one call's share of what a meter counts without a tool. */
export async function countsOf(plan: Plan, meter: Exclude<Run['meter'], 'instructions' | 'systemCalls'>): Promise<Counts> {
  using directory = directoryFor(plan)
  const flags = METERS[meter].isVirtual ? STEADY_V8 : []
  return dividedBy(await totalsOf([process.execPath, ...flags], directory.path, plan, meter), plan.calls)
}
