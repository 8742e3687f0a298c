import { violate } from '../invariants/violate.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import type { AppInstance } from './app-instance.js'

const JOBS = 4
/** Far longer than the drill, so that no lease's expiry can help. */
const TTL_MS = 600_000
const LIMIT_MS = 20_000

/**
 * Kills and restarts two instances in the healed cluster. `open` starts one, optionally as an embedded member. What must hold:
 *
 * - job-slots: the interrupted jobs run side by side again.
 * - tick-resume: the schedule ticks although the dead instance still has its lease.
 */
export async function restartDrill(world: World, open: (member?: string) => AppInstance): Promise<void> {
  const reaches = async (isReached: () => boolean | Promise<boolean>): Promise<boolean> => {
    for (const endMs = world.nowMs + LIMIT_MS; world.nowMs < endMs; await sleep(world, 100)) if (await isReached()) return true
    return false
  }
  let [started, ticks] = [0, 0]
  const launch = (pattern: string): readonly [AppInstance, AppInstance] => {
    const [worker, scheduler] = [open('drill'), open()]
    worker.store.queue('drill').work(() => worker.sleep(TTL_MS + started++), { concurrency: JOBS, ttlMs: TTL_MS })
    scheduler.store.cron('drill', pattern, { ttlMs: TTL_MS }, () => ++ticks)
    return [worker, scheduler]
  }
  // The first instance has no tick due, so that it cannot die while it runs one.
  const first = launch(String(1e12))
  const [{ store }, options] = [first[0], { deadlineMs: Infinity }]
  await store.transaction({ success: Array.from({ length: JOBS }, (_, n) => store.queue('drill').adding(n)) }, options)
  await reaches(async () => started === JOBS && (await store.get('_jobs/1/cron:drill/schedule', options)) !== null)
  for (const instance of first) instance.kill()
  const second = launch('300')
  if (!(await reaches(() => started === 2 * JOBS))) violate(world, 'job-slots', `${started - JOBS} of ${JOBS} jobs run after a restart`)
  if (!(await reaches(() => ticks > 0))) violate(world, 'tick-resume', `no tick within ${LIMIT_MS} ms of a restart`)
  for (const instance of second) instance.kill()
}
