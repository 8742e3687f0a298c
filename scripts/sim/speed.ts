/**
 * npm run sim -- --measure speed: measures how much faster than real time a five-member cluster runs on one core, under several loads. It
 * uses production defaults without faults, and checks all invariants and client histories; see steady-load.ts. Each load runs for the given
 * CPU time, after a warm-up of the same length.
 */
import type * as Simulator from '../../packages/sim/src/tools.js'
import { bundleSimulator } from './bundle.ts'

const { runSeed, steadyLoad, USUAL_LOAD }: typeof Simulator = await import(await bundleSimulator())

/** The loads to measure, in client calls per virtual second. Each gets its own process, because V8 optimizes differently for each. */
export const LOADS = [0.1, 10, 50, 200]
/** Virtual seconds in one run. */
const SECONDS = 60

async function measure(callsPerSecond: number, realSeconds: number) {
  await runFor(callsPerSecond, realSeconds)
  return runFor(callsPerSecond, realSeconds)
}

async function runFor(callsPerSecond: number, realSeconds: number) {
  // Skip stack traces, as the workers of `npm run sim` do.
  Error.stackTraceLimit = 0
  const totals = { virtualMs: 0, events: 0, calls: 0, cpuSeconds: 0 }
  for (let seed = 1; totals.cpuSeconds < realSeconds; seed++) {
    const before = process.cpuUsage()
    const report = await runSeed(seed, {
      profile: 'load',
      globals: globalThis,
      adjust: (plan) => steadyLoad(plan, { ...USUAL_LOAD, callsPerSecond, seconds: SECONDS }),
    })
    const { user, system } = process.cpuUsage(before)
    if (report.violation !== null) throw new Error(`seed ${seed}: ${report.violation.message}`)
    totals.virtualMs += report.virtualMs
    totals.events += report.events
    totals.calls += report.operations.ok
    totals.cpuSeconds += (user + system) / 1e6
  }
  return totals
}

export function printHead() {
  console.log(`five members, ${USUAL_LOAD.clients} clients, half of the calls write; all invariants on; one core`)
  console.log('calls per virtual second   times real time   events/s   events per virtual second   us per event')
}

/** @param load of {@link LOADS} */
export async function printSpeed(load: number, realSeconds: number) {
  const { virtualMs, events, calls, cpuSeconds } = await measure(load, realSeconds)
  const virtualSeconds = virtualMs / 1000
  console.log(
    [
      (calls / virtualSeconds).toFixed(1).padStart(24),
      (virtualSeconds / cpuSeconds).toFixed(0).padStart(17),
      `${(events / cpuSeconds / 1000).toFixed(0)} k`.padStart(10),
      (events / virtualSeconds).toFixed(0).padStart(27),
      ((cpuSeconds / events) * 1e6).toFixed(2).padStart(14),
    ].join(' '),
  )
}
