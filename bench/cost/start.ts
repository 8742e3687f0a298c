/** Sets up the process of a run, and starts its members. */
import { type Deployment, repeat, type Setting } from './deployment.ts'
import { type Load, type Work, WORKS } from './loads.ts'
import { startSteadyDisk } from './steady-disk.ts'
import { seedRandom } from './steady-random.ts'
import { passTime, startVirtualTime } from './virtual-time.ts'

/** The virtual time that a put takes. */
const PUT_MS = 0.02
/** On the run's own clock. */
const DEADLINE_MS = 900_000

const DEPLOY = {
  store: async () => (await import('./store-calls.ts')).deployStore,
  etcd: async () => (await import('./etcd-calls.ts')).deployEtcd,
  replica: async () => (await import('./replica-calls.ts')).deployReplica,
}

/** With `isOneThread`, the run is on virtual time. */
export async function start(through: Work['through'], setting: Setting, { skipsFsync = true } = {}): Promise<Deployment> {
  // Loading takes real time, so it comes first. These modules load Balsa only when they are called.
  const deploy = await DEPLOY[through]()
  if (setting.isOneThread) {
    seedRandom()
    startVirtualTime(startSteadyDisk({ skipsFsync }))
  }
  setTimeout(() => {
    throw new Error('the run has not finished in time')
  }, DEADLINE_MS)
  return deploy(setting)
}

/** Returns a function that makes the next `count` calls of a load. */
export async function callerOf(deployment: Deployment, load: Load): Promise<(count: number) => Promise<void>> {
  const call = await deployment.prepare(load)
  const { weight, callMs = weight * PUT_MS }: Work = WORKS[load.work]
  function timedCall(number: number) {
    passTime(callMs)
    return call(number)
  }
  let made = 0
  return async (count) => {
    await repeat(timedCall, load.callers, count, made)
    made += count
  }
}
