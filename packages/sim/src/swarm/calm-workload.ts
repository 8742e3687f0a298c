import type { WorkloadPlan } from '../clients/workload.js'

/** The clients of a run without faults. */
export const CALM_WORKLOAD: WorkloadPlan = {
  clients: 5,
  parallel: 1,
  keys: 5,
  thinkMs: 200,
  deadlineMinMs: 8000,
  deadlineMaxMs: 20_000,
  attemptTimeoutMs: 2000,
  sessionTtlMs: 60_000,
  valueBytes: 20,
  abortRate: 0,
  callsPerKey: 100,
  staleReadRate: 0,
  readRate: 0.5,
}
