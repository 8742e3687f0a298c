import type { SeededRandom } from '@balsa/raft'
import type { Plan, Profile } from './plan.js'

/** Profiles that tune their own workload to reach one kind of situation. */
const TUNED: readonly Profile[] = ['churn', 'deposed', 'leases', 'lone', 'late', 'load']
/** Register calls per run, roughly. Beyond this a run mostly repeats the fault-free path, and another seed is worth more. */
const MAX_CALLS = 1000

/** Adds what a run does above consensus. */
export function withServiceLoad(plan: Plan, random: SeededRandom): Plan {
  const { profile, workload, chaosMs, rates } = plan
  if (TUNED.includes(profile)) return plan
  // The store's clients live for the whole run and know only the initial members, so these must stay.
  const hasStore = rates.change === 0
  const minThinkMs = (workload.clients * workload.parallel * chaosMs) / (hasStore ? MAX_CALLS / 2 : MAX_CALLS)
  return {
    ...plan,
    workload: { ...workload, thinkMs: Math.max(workload.thinkMs, minThinkMs) },
    ...(hasStore ? { storeThinkMs: profile === 'store' ? 120 : random.pick([300, 600]) } : {}),
  }
}
