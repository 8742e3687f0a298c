import type { SimStreams } from '../network/sim-streams.js'
import type { Observer } from '../world/observer.js'
import type { Life, Service } from '../world/sim-member.js'
import type { World } from '../world/world.js'
import type { KvMembers } from '../world/kv-members.js'

/** A workload that must know every command in the log, so it runs in place of all others. */
export interface ExclusiveWorkload extends Observer {
  /** Replaces the key/value store on every member. */
  serviceOf?(life: Life): Service
  /** Returns the function that makes one call. */
  caller(world: World, members: KvMembers, streams: SimStreams): () => Promise<unknown>
  /** The final checks, on the converged cluster. */
  finish?(world: World): void
}
