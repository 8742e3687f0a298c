#!/usr/bin/env node
/**
 * npm run sim: runs whole clusters in virtual time under seeded faults. See docs/simulation.md.
 *
 *   --seeds N       number of seeds (default 100)
 *   --from S        first seed (default 1)
 *   --from-commit   derives the first seed from the hash of HEAD, so that each commit tries new seeds
 *   --jobs N        worker processes (default: one per core)
 *   --profile P     one profile for all seeds; by default each seed draws its own
 *   --replay S      runs one seed and, if it fails, prints the end of its trace
 *   --trace FILE    with --replay: writes the whole trace to FILE
 *   --resume FILE   records the seeds that pass in FILE, and skips those that it already has
 *   --checks        lists every check with its requirement, and runs nothing
 *   --marks         lists the count of every coverage point
 *   --demand-marks  fails if a coverage point was never reached (needs 1,000 seeds)
 *   --measure M     speed: virtual seconds per CPU second, for --for S seconds per load (default 10)
 *                   transfer, failover: the time without writes when the leader changes, over --seeds
 *                   idle: elections during an idle hour, over --seeds
 *   --no-build      uses the last build
 */
import { fork, spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { CHECKS } from '../tests/mutants/proofs.mjs'
import { build, tool } from './processes.mjs'
import { onCore } from './sim/on-core.ts'
import { headCommit, seedOfCommit } from './sim/commit-seed.ts'
import { DEPLOY, runProfile, type Report as SeedReport } from './sim/profiles.ts'
import { bundleSimulator } from './sim/bundle.ts'
import { readFlags, refuse, wholeNumber } from './usage.ts'

/**
 * V8 flags for workers. A larger young generation avoids copying a run's short-lived data. With one process per core, GC helper threads
 * would only take CPU from other workers. Messages and core inputs have many shapes, so inline caches hold eight instead of four.
 */
const NODE_FLAGS = [
  '--max-semi-space-size=64',
  '--min-semi-space-size=64',
  '--no-parallel-scavenge',
  '--no-concurrent-marking',
  '--max-valid-polymorphic-map-count=8',
]
/** Keeps glibc's malloc from returning memory to the system after each run and faulting it in again. Other allocators ignore these. */
const MEMORY = {
  MALLOC_ARENA_MAX: '1',
  MALLOC_MMAP_THRESHOLD_: '33554432',
  MALLOC_TOP_PAD_: '67108864',
  MALLOC_TRIM_THRESHOLD_: '268435456',
}
/** The time after which the parent kills a worker's seed. The simulator itself cannot interrupt an endless loop of promises. */
const SEED_LIMIT_SECONDS = 1800
const PROGRESS_MS = 30_000
const env = { ...process.env, ...MEMORY }

const values = readFlags(import.meta.filename, {
  seeds: { type: 'string', default: '100' },
  from: { type: 'string' },
  'from-commit': { type: 'boolean', default: false },
  profile: { type: 'string', default: 'swarm' },
  jobs: { type: 'string', default: String(availableParallelism()) },
  replay: { type: 'string' },
  trace: { type: 'string' },
  resume: { type: 'string' },
  checks: { type: 'boolean', default: false },
  marks: { type: 'boolean', default: false },
  'demand-marks': { type: 'boolean', default: false },
  measure: { type: 'string' },
  for: { type: 'string', default: '10' },
  'no-build': { type: 'boolean', default: false },
})

if (values.checks) {
  const lines = Object.entries(CHECKS).flatMap(([topic, checks]) => [
    topic,
    ...Object.entries(checks).map(([check, [, requirement]]) => `  ${check.padEnd(28)}${requirement}`),
  ])
  await new Promise((resolve) => process.stdout.write(`${lines.join('\n')}\n`, resolve))
  process.exit()
}

if (values['from-commit'] && values.from !== undefined) refuse('pass either --from or --from-commit')
const commit = values['from-commit'] ? headCommit() : null
const firstSeed = commit === null ? wholeNumber('from', values.from ?? '1') : seedOfCommit(commit)

if (!values['no-build']) await build([tool('tsc'), '-b', 'packages/balsa'])
const { Coverage, expectedMarks, PROFILES, runSeed } = await import('../packages/sim/dist/tools.js')
const { profile } = values
const profiles = [...PROFILES, DEPLOY]
if (!profiles.includes(profile)) refuse(`no profile named ${profile}. Profiles: ${profiles.join(', ')}`)

if (values.measure !== undefined) await measure(values.measure)
else if (values.replay === undefined) await batch(firstSeed, wholeNumber('seeds', values.seeds))
else await replay(wholeNumber('replay', values.replay))

async function measure(what: string) {
  const leadership = { transfer: 'printTransfer', failover: 'printFailover', idle: 'printIdle' }
  if (what === 'speed') {
    const { LOADS, printHead } = await import('./sim/speed.ts')
    printHead()
    for (const load of LOADS) alone(new URL('sim/speed.ts', import.meta.url), `printSpeed(${load}, ${wholeNumber('for', values.for)})`)
  } else if (Object.hasOwn(leadership, what)) {
    const name = leadership[what as keyof typeof leadership]
    alone(new URL('sim/leadership.ts', import.meta.url), `${name}(${wholeNumber('seeds', values.seeds)}, ${firstSeed})`)
  } else refuse(`--measure takes speed, ${Object.keys(leadership).join(', ')}, not ${what}`)
}

/** Runs a measurement in a child process, because V8's heap flags must be set at start. */
function alone(file: URL, call: string) {
  const code = `const made = await import(${JSON.stringify(file.href)}); if ((await made.${call}) === false) process.exitCode = 1`
  const { execPath, execArgv } = onCore(0, NODE_FLAGS)
  const { status } = spawnSync(execPath, [...execArgv, '--input-type=module', '--eval', code], { stdio: 'inherit', env })
  process.exitCode ||= status ?? 1
}

async function replay(seed: number) {
  const lines: string[] = []
  const report = await runProfile(runSeed, seed, profile, (line) => lines.push(line))
  if (values.trace !== undefined) writeFileSync(values.trace, `${lines.join('\n')}\n`)
  if (report.violation === null) {
    const { size, virtualMs, events, operations, traceHash } = report
    console.log(
      `seed ${seed} (${report.profile}): ${size} members, ${(virtualMs / 1000).toFixed(1)} s, ${events} events, ${operations.ok} calls answered. Nothing wrong. Trace ${traceHash}`,
    )
    return
  }
  console.log(failure(report))
  process.exitCode = 1
}

async function batch(from: number, count: number) {
  if (commit !== null) {
    const flags = `--from ${from} --seeds ${count}${profile === 'swarm' ? '' : ` --profile ${profile}`}`
    console.log(`seeds of commit ${commit.slice(0, 8)}; again: npm run sim -- ${flags}`)
  }
  const startedMs = performance.now()
  const coverage = new Coverage()
  const totals = { done: 0, diskFaults: 0, store: 0, failed: 0, virtualMs: 0, events: 0, ok: 0, fail: 0, unknown: 0 }
  const take = (report: SeedReport) => {
    totals.done++
    if (Object.keys(report.coverage).some((mark) => mark.startsWith('disk '))) totals.diskFaults++
    if ('store workload finished' in report.coverage) totals.store++
    totals.virtualMs += report.virtualMs
    totals.events += report.events
    totals.ok += report.operations.ok
    totals.fail += report.operations.fail
    totals.unknown += report.operations.unknown
    coverage.merge(report.coverage)
    if (report.violation === null) return
    totals.failed++
    console.log(failure(report))
  }
  const seeds = new Set(Array.from({ length: count }, (_, at) => from + at))
  for (const report of passedEarlier()) if (seeds.delete(report.seed)) take(report)
  const earlier = totals.done
  const progress = setInterval(() => {
    const minutesLeft = (((performance.now() - startedMs) / 60_000) * (count - totals.done)) / (totals.done - earlier)
    const estimate = totals.done === earlier ? '' : `, about ${Math.ceil(minutesLeft)} min left`
    console.error(`${totals.done} of ${count} seeds, ${totals.failed} failed${estimate}`)
  }, PROGRESS_MS)
  await spread([...seeds], (report) => {
    take(report)
    if (values.resume !== undefined && report.violation === null) appendFileSync(values.resume, `\n${JSON.stringify(report)};`)
  }).finally(() => clearInterval(progress))
  const seconds = (performance.now() - startedMs) / 1000
  const hours = totals.virtualMs / 3_600_000
  const missed = summary(coverage)
  if (earlier > 0) console.log(`${totals.done} seeds, ${earlier} of them from an earlier run`)
  else
    console.log(
      `${totals.done} seeds in ${seconds.toFixed(1)} s: ${(totals.done / seconds).toFixed(1)} seeds/s, ${((hours / seconds) * 60).toFixed(2)} virtual hours per real minute ` +
        `(${(totals.virtualMs / 1000 / seconds).toFixed(0)} times real time), ${(totals.events / seconds / 1000).toFixed(0)} k events/s`,
    )
  console.log(
    `${totals.ok} calls of clients answered, ${totals.fail} refused, ${totals.unknown} of unknown outcome; elections won: ${coverage.count('elections won')}`,
  )
  console.log(`${totals.diskFaults} seeds had disk errors or corruption; ${totals.store} checked watches, leases and locks`)
  console.log(totals.failed === 0 ? 'no violation' : `${totals.failed} of ${totals.done} seeds violated an invariant`)
  if (totals.failed > 0) process.exitCode = 1
  if (!values['demand-marks'] || missed === 0) return
  if (count < 1000) refuse('--demand-marks needs --seeds 1000 or more')
  console.log(`${missed} marks were never reached`)
  process.exitCode = 1
}

/** The reports in the file of `--resume`. A line that an interrupted run left incomplete lacks its end. */
function passedEarlier(): SeedReport[] {
  const text = values.resume !== undefined && existsSync(values.resume) ? readFileSync(values.resume, 'utf8') : ''
  return text.split('\n').flatMap((line) => (line.endsWith('};') ? [JSON.parse(line.slice(0, -1))] : []))
}

/** Distributes seeds over the worker processes. Each gets its next seed when it finishes one. */
async function spread(seeds: number[], take: (report: SeedReport) => void) {
  const workers = Math.min(wholeNumber('jobs', values.jobs, 1), seeds.length)
  // Pin workers to cores only if they use all cores, because pinning does not help otherwise.
  const placed = (number: number) => (workers < availableParallelism() ? { execArgv: NODE_FLAGS } : onCore(number, NODE_FLAGS))
  const whole = await bundleSimulator()
  await Promise.all(
    Array.from(
      { length: workers },
      (_, number) =>
        new Promise((resolve, reject) => {
          const worker = fork(join(import.meta.dirname, 'sim/worker.ts'), [whole], { ...placed(number), env })
          let seed = seeds[0]
          // Count timer ticks instead of elapsed time, so that suspending the batch does not look like a hang.
          let seconds = 0
          setInterval(() => ++seconds > SEED_LIMIT_SECONDS && worker.kill('SIGKILL'), 1000).unref()
          const more = () => {
            seconds = 0
            seed = seeds.shift()
            if (seed === undefined) worker.disconnect()
            else worker.send({ seed, profile })
          }
          worker.on('message', (report: SeedReport) => {
            take(report)
            more()
          })
          worker.once('error', reject)
          worker.once('exit', (code) => (code === 0 ? resolve(undefined) : reject(new Error(`seed ${seed} hung or crashed its worker`))))
          more()
        }),
    ),
  )
}

function summary(coverage: InstanceType<typeof Coverage>) {
  const expected = expectedMarks()
  const missed = expected.filter((mark) => coverage.count(mark) === 0)
  const rare = expected.filter((mark) => coverage.count(mark) > 0 && coverage.count(mark) < 5)
  if (values.marks) for (const [mark, times] of Object.entries(coverage.toRecord())) console.log(`${String(times).padStart(10)}  ${mark}`)
  console.log(`marks: ${expected.length - missed.length} of ${expected.length} reached`)
  if (rare.length > 0) console.log(`  reached less than 5 times: ${rare.join('; ')}`)
  if (missed.length > 0) console.log(`  never reached: ${missed.join('; ')}`)
  return missed.length
}

function failure({ seed, profile: drawn, size, violation }: SeedReport) {
  if (violation === null) return ''
  const chosen = profile === 'swarm' ? '' : ` --profile ${profile}`
  return [
    `seed ${seed} (${drawn}, ${size} members) violates ${violation.invariant}`,
    ...violation.tail,
    violation.message,
    ...(violation.invariant === 'unexpected-error' ? [violation.stack] : []),
    `again: npm run sim -- --replay ${seed}${chosen}`,
    '',
  ].join('\n')
}
