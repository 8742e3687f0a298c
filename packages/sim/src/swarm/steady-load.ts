import type { Plan } from './plan.js'
import { CALM_STREAMS } from '../network/sim-streams.js'

/** The load with which the simulator's speed is measured. */
export interface SteadyLoad {
  readonly clients: number
  /** The total calls per second of virtual time. Half of them are linearizable reads. */
  readonly callsPerSecond: number
  readonly seconds: number
}

export const USUAL_LOAD: SteadyLoad = { clients: 5, callsPerSecond: 50, seconds: 120 }

/**
 * Returns a plan for measurements: five members with default settings, a steady load, no faults and all invariants. The network takes 1 ms
 * plus an exponential tail of 0.5 ms, and does not fragment client requests. An fsync takes 0.3 ms plus a tail of 0.3 ms.
 */
export function steadyLoad(plan: Plan, { clients, callsPerSecond, seconds }: SteadyLoad): Plan {
  return {
    ...plan,
    size: 5,
    chaosMs: seconds * 1000,
    core: { heartbeatIntervalMs: 50, electionTimeoutMs: 250 },
    snapshots: { maxLogBytes: 64 * 1024 * 1024, trailingEntries: 1024 },
    limits: { maxCommandBytes: 1024 * 1024, maxPendingProposals: 100_000, maxPendingReads: 100_000 },
    storage: { segmentBytes: 1024 * 1024, cacheBytes: 8 * 1024 * 1024 },
    disk: { syncMinMs: 0.3, syncTailMs: 0.3, slowCallRate: 0, slowCallMs: 0 },
    streams: CALM_STREAMS,
    turnMs: 0,
    maxDrift: 1,
    workload: { ...plan.workload, clients, parallel: 1, keys: 10, thinkMs: (1000 * clients) / callsPerSecond, readRate: 0.5 },
  }
}
