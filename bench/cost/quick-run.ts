/**
 * The process that counts the allocations of many loads on one deployment, with few calls. Its argument is a `QuickRun`, and its last line
 * of output has the bytes of one call for each load.
 */
import { writeSync } from 'node:fs'
import type { Counts } from './counts.ts'
import { type Load, nameOf, type Work, WORKS } from './loads.ts'
import { METERS } from './meters.ts'
import { callerOf, start } from './start.ts'

export interface QuickRun {
  readonly from: string
  readonly directory: string
  readonly through: Work['through']
  readonly members: number
  readonly loads: readonly Load[]
}

/** No load makes more calls, so each page has a new user. */
const KEYS = 512
/** After a warm-up, the cheapest turn counts. That leaves out checkpoints, which a turn would include only by chance. */
const TURNS = 3

/** A lone caller visits each member equally often, and makes whole cycles of pages. */
const callsInTurn = ({ work, callers }: Load) => (callers > 1 ? 2 * callers : WORKS[work].weight > 10 ? 3 : 30)

const run: QuickRun = JSON.parse(process.argv[2] ?? '')
const deployment = await start(run.through, { ...run, keys: KEYS, isOneThread: true })
const bytesOfCall: Counts = {}
for (const load of run.loads) {
  const makeCalls = await callerOf(deployment, load)
  const calls = callsInTurn(load)
  await makeCalls(calls)
  const turns: number[] = []
  while (turns.length < TURNS) {
    // A collection during a turn can hide some tens of KB from the count. After this one, a turn that allocates little has none.
    globalThis.gc?.({ type: 'minor' })
    turns.push((await METERS.bytes.count(() => makeCalls(calls), deployment.pids))['bytes'] ?? Number.NaN)
  }
  bytesOfCall[nameOf(load)] = Math.min(...turns) / calls
}
writeSync(1, `${JSON.stringify(bytesOfCall)}\n`)
process.exit()
