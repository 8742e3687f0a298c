/** Requeues claimed tokens that no worker is running. */
import { hasCode } from '../../api/calls/budget.js'
import { groupOf, type Token, type TokenEntry, when } from './layout.js'
import { ifHeld, park } from './moves.js'
import { afterCrash, type RunContext } from './run.js'

/** Requeues a token of a dead worker and counts a crash. With `isOwn`, this worker has claimed the token but not run it. */
export async function moveBack(context: RunContext, held: TokenEntry, isOwn: boolean): Promise<void> {
  const { environment, layout, heads } = context
  // Record which job of the group crashed. Otherwise cancelling a job would clear the crash count, or pass it to the next job.
  const isUnnamed = !isOwn && held.token.job === undefined && groupOf(held.name) !== ''
  const job = isUnnamed ? await heads.claimedFor(held) : held.token.job
  const nowMs = environment.wallMs()
  const token: Token = isOwn ? held.token : afterCrash({ ...held.token, job }, nowMs)
  const moved = ifHeld(layout, held, park(layout, held, token, nowMs, isOwn ? undefined : token.retryMs))
  const operation = isOwn ? moved : when([layout.unchanged(`worker/${held.token.worker ?? ''}`, 0)], [moved])
  await environment.writes.send({ lane: layout.id, token: held.name, build: () => operation })
}

/** Ends the leases that dead processes of this embedded member have left, so that their jobs and votes do not wait for the TTL. */
export async function evictPredecessors({ environment, layout }: RunContext, workers: readonly string[]): Promise<void> {
  const { store } = environment
  for (const worker of workers.filter((id) => environment.isPredecessor(id))) {
    if ((await environment.ports.incarnation?.hasEnded(worker)) === false) continue
    const lease = (await store.get(layout.key(`worker/${worker}`)))?.lease ?? 0n
    try {
      if (lease !== 0n) await store.revokeLease(lease)
    } catch (error) {
      if (!hasCode(error, 'LEASE_NOT_FOUND')) throw error
    }
  }
}
