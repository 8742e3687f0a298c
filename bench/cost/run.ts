/**
 * The process that runs one load of one build. Its argument is a `Run`, and its last line of output is a `Totals`.
 *
 * Writes cause a checkpoint some seconds later, which a short run would count only by chance. So a run of writes on virtual time also
 * counts a pause after them. It counts the same pause without writes too, so that heartbeats and timers can be subtracted.
 */
import { writeSync } from 'node:fs'
import type { Counts } from './counts.ts'
import { type Load, type Work, WORKS } from './loads.ts'
import { METERS } from './meters.ts'
import { callerOf, start } from './start.ts'

export interface Run extends Load {
  readonly from: string
  readonly directory: string
  readonly meter: keyof typeof METERS
  readonly warmUpCalls: number
  readonly calls: number
}

export interface Totals {
  readonly pid: number
  readonly idle: Counts
  readonly busy: Counts
}

const KEYS = 2000
/** Longer than the engine waits before a checkpoint. */
const PAUSE_MS = 6000
/** The warm-up has several parts, so that V8 has also compiled the callers' start and end, and the checkpoint. */
const WARM_UP_PARTS = 4

const run: Run = JSON.parse(process.argv[2] ?? '')
const { through, isRead }: Work = WORKS[run.work]
const { count, isVirtual } = METERS[run.meter]
const deployment = await start(through, { ...run, keys: KEYS, isOneThread: isVirtual }, { skipsFsync: run.meter !== 'disk' })
const makeCalls = await callerOf(deployment, run)

const hasEngine = isVirtual && through !== 'replica'
const pause = (isNeeded: boolean) => new Promise<void>((resolve) => (isNeeded ? setTimeout(resolve, PAUSE_MS) : resolve()))
const countedPause = () => pause(hasEngine && !isRead)

for (let part = 0; part < WARM_UP_PARTS; part++) {
  await makeCalls(Math.ceil(run.warmUpCalls / WARM_UP_PARTS))
  await pause(hasEngine)
}
// A checkpoint can free files, which causes another one.
await pause(hasEngine)
const idle = isVirtual ? await count(countedPause, deployment.pids) : {}
const busy = await count(() => makeCalls(run.calls).then(countedPause), deployment.pids)
writeSync(1, `${JSON.stringify({ pid: process.pid, idle, busy } satisfies Totals)}\n`)
process.exit()
