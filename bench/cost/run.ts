/** The process that runs one load of one build. Its argument is a `Run`, and its last line of output has the meter's totals. */
import { writeSync } from 'node:fs'
import { repeat, type Setting } from './deployment.ts'
import { type Load, nameOf, type Work, WORKS } from './loads.ts'
import { METERS } from './meters.ts'
import { startSteadyDisk } from './steady-disk.ts'
import { seedRandom } from './steady-random.ts'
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
/** The warm-up has several parts, so that V8 has also compiled the callers' start and end, and the checkpoint. */
const WARM_UP_PARTS = 4
/** On the run's own clock. */
const DEADLINE_MS = 900_000

const DEPLOY = {
  store: async (setting: Setting) => (await import('./store-calls.ts')).deployStore(setting),
  etcd: async (setting: Setting) => (await import('./etcd-calls.ts')).deployEtcd(setting),
  replica: async (setting: Setting) => (await import('./replica-calls.ts')).deployReplica(setting),
}

const run: Run = JSON.parse(process.argv[2] ?? '')
const { through, weight, isRead }: Work = WORKS[run.work]
const { count, isVirtual } = METERS[run.meter]
if (isVirtual) {
  seedRandom()
  startVirtualTime(startSteadyDisk({ skipsFsync: run.meter !== 'disk' }))
}
setTimeout(() => {
  throw new Error(`${nameOf(run)} has not finished in time`)
}, DEADLINE_MS)
const deployment = await DEPLOY[through]({ ...run, isOneThread: isVirtual })

function call(number: number) {
  passTime(weight * PUT_MS)
  return deployment.call(number)
}

/** On virtual time, waits for the checkpoint that the writes so far have caused. Otherwise it would be counted only by chance. */
async function settle() {
  if (isVirtual) await new Promise((resolve) => setTimeout(resolve, SETTLE_MS))
}

const partCalls = Math.ceil(run.warmUpCalls / WARM_UP_PARTS)
for (let part = 0; part < WARM_UP_PARTS; part++) {
  await repeat(call, run.callers, partCalls, part * partCalls)
  await settle()
}
const totals = await count(async () => {
  await repeat(call, run.callers, run.calls, WARM_UP_PARTS * partCalls)
  if (!isRead && through !== 'replica') await settle()
}, deployment.pids)
writeSync(1, `${JSON.stringify(totals)}\n`)
process.exit()
