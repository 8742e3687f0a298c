import type { SeededRandom } from '@balsa/raft'
import type { Forwarding } from '@balsa/service/internal'
import { type Recreation, RECREATIONS } from '../faults/recreate.js'
import type { Plan, Profile } from './plan.js'

/** What a run does with the service layer. */
export interface ServicePlan {
  /** What a follower does with the write of a native client. */
  readonly forwarding: Forwarding
  /** The share of register calls that go to a random member without a session. */
  readonly directShare: number
  /** If true, authentication is enabled during the run, and permissions keep changing. */
  readonly access: boolean
  /** If true, members start at the oldest served cluster version, and are upgraded and rolled back one by one. */
  readonly upgrade: boolean
  /** How the cluster is re-created at the end of the run, while clients keep running. Null if it is not re-created. */
  readonly recreation: Recreation | null
  /** The number of revisions to retain, or null for the default. A short history triggers compaction and keeps snapshots small. */
  readonly maxHistoryRevisions: number | null
}

/** Profiles that tune their own workload to reach one kind of situation. */
const TUNED: readonly Profile[] = ['churn', 'deposed', 'leases', 'lone', 'late', 'repair']
/** The profiles without membership changes, because their clients live for the whole run and know only the initial members. */
const FIXED_MEMBERS: readonly Profile[] = ['store', 'upgrade', 'jobs', 'updates']
/** The approximate limit on register calls per run. More calls would mostly repeat the fault-free path. */
const MAX_CALLS = 600

/** Adds the service-level workloads and settings to a plan. */
export function withServiceLoad(drawn: Plan, random: SeededRandom): Plan {
  const { profile, workload, chaosMs } = drawn
  if (profile === 'load') return drawn
  const rates = FIXED_MEMBERS.includes(profile) ? { ...drawn.rates, change: 0 } : drawn.rates
  const service = drawService({ ...drawn, rates }, random)
  const plan = { ...drawn, rates, service }
  if (TUNED.includes(profile)) return plan
  const hasStore = rates.change === 0
  const minThinkMs = (workload.clients * workload.parallel * chaosMs) / (hasStore ? MAX_CALLS / 2 : MAX_CALLS)
  return {
    ...plan,
    // Keep a long log if no unknown outcome is allowed: a write without a session has an unknown outcome if its member installs a snapshot.
    ...(plan.calm || service.recreation !== null ? { snapshots: withLongTail(plan.snapshots) } : {}),
    // Lift a pacing limit of about 50 entries a second. Such a log could never keep up with the lock clients' renewals and retries.
    ...(hasStore && isStarved(plan.core) ? { core: { ...plan.core, appendIntervalMs: 2 } } : {}),
    workload: { ...workload, thinkMs: Math.max(workload.thinkMs, minThinkMs) },
    ...(hasStore ? { storeThinkMs: profile === 'store' ? chaosMs / 50 : Math.max(400, chaosMs / 15) } : {}),
  }
}

const isStarved = ({ appendIntervalMs = 0, maxEntriesPerMessage = Infinity, maxMessageBytes = Infinity }: Plan['core']): boolean =>
  appendIntervalMs > 2 && (maxEntriesPerMessage <= 2 || maxMessageBytes < 200)

const withLongTail = ({ maxLogBytes }: Plan['snapshots']): Plan['snapshots'] => ({
  maxLogBytes: maxLogBytes < 0 ? maxLogBytes : Math.max(maxLogBytes, 20_000),
  trailingEntries: 100,
})

function drawService({ profile, calm, rates }: Plan, random: SeededRandom): ServicePlan {
  const isMixed = !calm && profile !== 'recreated' && !TUNED.includes(profile)
  return {
    forwarding: random.pick(['fallback', 'always']),
    directShare: random.pick([0.1, 0.3, 0.6]),
    access: profile === 'access' || (isMixed && random.bool(0.2)),
    upgrade: profile === 'upgrade' || (isMixed && rates.change === 0 && random.bool(0.15)),
    recreation: profile === 'recreated' ? random.pick(RECREATIONS) : null,
    maxHistoryRevisions: random.pick([null, 30, 30, 100]),
  }
}
