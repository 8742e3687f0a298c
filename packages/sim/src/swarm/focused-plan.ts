import { DEFAULT_ELECTION_TIMEOUT_MS, DEFAULT_HEARTBEAT_INTERVAL_MS } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import { SITUATIONS } from '../faults/lasting-faults.js'
import { CALM_STREAMS } from '../network/sim-streams.js'
import type { FaultName, FaultRates, Plan, Profile } from './plan.js'

const FOCUSED: readonly Profile[] = ['diverged', 'refetch', 'touched', 'space', 'rewind', 'replicated', 'model', 'cache', 'sites']

/** Adjusts profiles with a final drill or an exclusive workload, which need a fixed membership, one version and intact disks. */
export function withFocus(drawn: Plan, noFaults: FaultRates): Plan {
  const { profile, seed } = drawn
  if (profile === 'groups') return withGroups(drawn, noFaults)
  if (profile === 'jobs') return withJobs(drawn)
  if (profile === 'updates') return withUpdates(withJobs(drawn))
  if (!FOCUSED.includes(profile) || drawn.service === undefined) return drawn
  const { storeThinkMs: _store, ...usual } = drawn
  const plan: Plan = {
    ...usual,
    size: seed % 4 === 0 ? 5 : 3,
    chaosMs: 8000,
    core: { ...drawn.core, heartbeatIntervalMs: 30, electionTimeoutMs: 150, preVote: true, appendIntervalMs: 0 },
    disk: { ...drawn.disk, slowCallRate: 0 },
    crashPerCall: 0,
    rates: { ...noFaults, crash: 0.5, clusterCrash: 0.1, partition: 0.4, oneWay: 0.3, transfer: 1.5, takeSnapshot: 0.3 },
    service: { ...drawn.service, access: false, upgrade: false, maxHistoryRevisions: null },
  }
  if (profile === 'cache') return withCaches(plan, drawn.service)
  if (profile === 'model') return { ...plan, durableState: true }
  if (profile === 'replicated') return { ...plan, durableState: false, network: { ...plan.network, duplicateRate: 0.2, lateCopyMs: 3000 } }
  const drill = {
    ...plan,
    chaosMs: 3000,
    rates: { ...noFaults, crash: 0.3, transfer: 0.3 },
    workload: { ...plan.workload, clients: 3, parallel: 1, thinkMs: 100, valueBytes: 20 },
  }
  if (profile === 'sites') {
    // Use the default windows and a long log, because tiny ones cannot carry steady writes over a long link.
    const core = { heartbeatIntervalMs: 30, electionTimeoutMs: 150, leaseReads: plan.core.leaseReads ?? null }
    const limits = { ...plan.limits, maxPendingProposals: 10_000 }
    return {
      ...drill,
      size: 3,
      core,
      limits,
      storeThinkMs: 400,
      rates: { ...plan.rates, bridge: 0.3 },
      snapshots: { maxLogBytes: 100_000, trailingEntries: 100 },
    }
  }
  // Keep a long log, or a diverged leader could send its state to a follower before the divergence is detected.
  if (profile === 'diverged') return { ...drill, snapshots: { ...plan.snapshots, trailingEntries: 50 } }
  if (profile === 'touched') {
    const snapshots = { maxLogBytes: 2000, trailingEntries: 5 }
    return { ...drill, size: seed % 3 === 0 ? 1 : 3, snapshots, rates: { ...drill.rates, crash: 1, takeSnapshot: 0.5 } }
  }
  if (profile === 'space') return withSmallDisks(drill)
  // Use small segments, so that compaction deletes the first one and the log alone cannot rebuild the state.
  return {
    ...drill,
    size: profile === 'rewind' ? 1 : drill.size,
    durableState: true,
    snapshots: { maxLogBytes: 2000, trailingEntries: 5 },
    storage: { ...plan.storage, segmentBytes: 4096 },
  }
}

/** Whether the swarm gives this seed to `groups`. Seeds up to 1000 keep their plans, because the mutants name them. */
export const isGroupsSeed = (seed: number): boolean => seed > 1000 && seed % 20 === 15

const HOST_FAULTS: readonly FaultName[] = [
  ...(['partition', 'oneWay', 'bridge', 'ring', 'clog', 'swizzle', 'flap', 'slowLink', 'filter'] as const),
  ...(['crash', 'clusterCrash', 'pause', 'slowNode', 'transfer', 'takeSnapshot'] as const),
  ...(['slowDisk', 'diskFull', 'readErrors', 'writeErrors', 'syncErrors'] as const),
]

/** Adjusts a plan for hosts. It keeps the drawn faults that need no knowledge of a member's files or log, and always crashes hosts. */
function withGroups({ storeThinkMs: _store, service: _service, ...plan }: Plan, noFaults: FaultRates): Plan {
  const { seed, rates, network, snapshots } = plan
  const kept = Object.fromEntries(HOST_FAULTS.map((fault) => [fault, rates[fault] / 2]))
  return {
    ...plan,
    size: 3 + (seed % 3),
    chaosMs: 15_000,
    core: { heartbeatIntervalMs: 125, electionTimeoutMs: 500 },
    snapshots: { ...snapshots, maxLogBytes: Math.min(snapshots.maxLogBytes, 4000) },
    limits: { maxPendingProposals: 10_000, maxPendingReads: 10_000, maxCommandBytes: 1024 * 1024 },
    slowness: { windowMs: 500, coolDownMs: 3000 },
    durableState: false,
    // Hosts call their disks several times as often as single members do.
    crashPerCall: plan.crashPerCall / 10,
    network: { ...network, closeHints: seed % 7 > 1 },
    rates: { ...noFaults, ...kept, crash: Math.max(0.2, rates.crash / 2) },
  }
}

/** Adjusts a calm plan for a short run with the default options, and then the majority phase in a known situation. */
export function withSituation({ storeThinkMs: _store, service, ...calm }: Plan): Plan {
  const situation = SITUATIONS[(calm.seed - 1) % SITUATIONS.length]
  invariant(situation !== undefined && service !== undefined, 'every seed has a situation and a service')
  const core = { heartbeatIntervalMs: DEFAULT_HEARTBEAT_INTERVAL_MS, electionTimeoutMs: DEFAULT_ELECTION_TIMEOUT_MS }
  const plan: Plan = { ...calm, profile: 'majority', calm: false, chaosMs: 2000, size: situation.size, situation, core }
  return { ...plan, service: { ...service, forwarding: 'always' } }
}

/** Adjusts a plan for stores that each stay with one member. The log is short, so that a partitioned member needs a snapshot. */
function withCaches(plan: Plan, service: NonNullable<Plan['service']>): Plan {
  const startsAlone = plan.seed % 3 === 0
  return {
    ...plan,
    size: startsAlone ? 1 : plan.size,
    maxDrift: 1,
    streams: CALM_STREAMS,
    // Without check-quorum, an isolated leader stays in office, so a read that wrongly skips its round is stale.
    core: { heartbeatIntervalMs: 30, electionTimeoutMs: 150, checkQuorum: !startsAlone },
    limits: { maxPendingProposals: 10_000, maxPendingReads: 10_000, maxCommandBytes: 1024 * 1024 },
    snapshots: { maxLogBytes: 2000, trailingEntries: 2 },
    rates: { ...plan.rates, partition: 0.1, oneWay: 0.1, transfer: 0.2 },
    service: { ...service, access: false, upgrade: false, forwarding: 'always', maxHistoryRevisions: 30 },
  }
}

/** Adjusts a drill so that only the free space limits the log. */
function withSmallDisks(drill: Plan): Plan {
  return {
    ...drill,
    size: drill.seed % 3 === 0 ? 1 : 3,
    durableState: drill.seed % 7 > 1,
    core: { heartbeatIntervalMs: 100, electionTimeoutMs: 500 },
    snapshots: { maxLogBytes: 2 ** 30, trailingEntries: 50 },
    storage: { ...drill.storage, segmentBytes: 16_384 },
    rates: { ...drill.rates, diskFull: 0.5, takeSnapshot: 0.5 },
  }
}

/**
 * Adjusts a plan that ends by re-creating the cluster. No member may be lost before that. Afterwards all clients make a linearizable read
 * at the same time, to check the cluster's history, so the read limits are raised.
 */
export function recreated(plan: Plan, noFaults: FaultRates): Plan {
  const core = { ...plan.core, maxPendingReads: Math.max(100, plan.core.maxPendingReads ?? 0) }
  const limits = { ...plan.limits, maxPendingReads: Math.max(50, plan.limits.maxPendingReads) }
  return { ...plan, core, limits, chaosMs: 3000, rates: { ...noFaults, crash: 0.5, partition: 0.3, takeSnapshot: 0.5 } }
}

/**
 * Adjusts a plan for the job workload, keeping the drawn faults. It sets fast elections for short leases, and default limits for batches.
 */
function withJobs({ storeThinkMs: _store, ...plan }: Plan): Plan {
  return {
    ...plan,
    chaosMs: 12_000,
    core: { heartbeatIntervalMs: 30, electionTimeoutMs: 150 },
    limits: { maxPendingProposals: 10_000, maxPendingReads: 10_000, maxCommandBytes: 1024 * 1024 },
    workload: { ...plan.workload, clients: 1, parallel: 1, thinkMs: 500 },
    ...(plan.service === undefined ? {} : { service: { ...plan.service, access: false } }),
  }
}

/** Reservations need the current cluster version. */
function withUpdates(plan: Plan): Plan {
  return { ...plan, chaosMs: 6000, ...(plan.service === undefined ? {} : { service: { ...plan.service, upgrade: false } }) }
}
