/** The process that runs one load of one build. Its argument is a `Run`, and it prints the meter's totals. */
import { writeSync } from 'node:fs'
import { type Deployment, repeat, type Setting } from './deployment.ts'
import { type Load, type Work, WORKS } from './loads.ts'
import { METERS } from './meters.ts'
import { startSteadyDisk } from './steady-disk.ts'
import { seedRandom } from './steady-random.ts'
import { deployStore } from './store-calls.ts'
import { passTime, startVirtualTime } from './virtual-time.ts'

export interface Run extends Load {
  readonly from: string
  readonly directory: string
  readonly meter: keyof typeof METERS
  readonly warmUpCalls: number
  readonly calls: number
}

/** The virtual time that a put takes. */
const PUT_MS = 0.02
/** Longer than the engine waits before a checkpoint. */
const SETTLE_MS = 6000
/** The warm-up starts its callers several times, so that V8 has also compiled their start and end. */
const WARM_UP_PARTS = 4

const run: Run = JSON.parse(process.argv[2] ?? '')
const { weight, isRead }: Work = WORKS[run.work]
seedRandom()
startVirtualTime(startSteadyDisk())
const setting: Setting = { ...run, isOneThread: true }
const deployment: Deployment = await deployStore(setting)

let made = 0
function call(number: number) {
  passTime(weight * PUT_MS)
  return deployment.call(number)
}
async function makeCalls(count: number) {
  await repeat(call, run.callers, count, made)
  made += count
}
const settle = () => new Promise((resolve) => setTimeout(resolve, SETTLE_MS))

for (let part = 0; part < WARM_UP_PARTS; part++) {
  await makeCalls(Math.ceil(run.warmUpCalls / WARM_UP_PARTS))
  await settle()
}
const reading = await METERS[run.meter](async () => {
  await makeCalls(run.calls)
  if (!isRead) await settle()
})
writeSync(1, `${JSON.stringify(reading)}\n`)
process.exit()
