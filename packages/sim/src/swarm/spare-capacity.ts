import type { Plan } from './plan.js'

const KEEP_ALIVES_PER_TTL = 3
/** About the size of a keep-alive's log entry. */
const ENTRY_BYTES = 64
/** What the majority phase itself may write, with its retries. */
const PHASE_ENTRIES_PER_MS = 0.05

/**
 * Enlarges the messages of a plan whose idle clients alone would use over half of what it can replicate. For example, 20 sessions with a
 * TTL of one second send 60 keep-alives a second, and one entry every 20 ms carries only 50. No majority could serve another call in time.
 */
export function withSpareCapacity(plan: Plan, otherEntriesPerMs = 0): Plan {
  const { core, network, disk, workload } = plan
  const { maxEntriesPerMessage = Infinity, maxMessageBytes = Infinity, maxInflightMessages = Infinity, appendIntervalMs = 0 } = core
  const roundTripMs = 2 * (network.delayMs + network.tailMs) + (disk.syncMinMs ?? 0) + (disk.syncTailMs ?? 0)
  const messageIntervalMs = Math.max(appendIntervalMs, roundTripMs / maxInflightMessages)
  const keepAlivesPerMs = (KEEP_ALIVES_PER_TTL * workload.clients) / workload.sessionTtlMs
  const entries = Math.ceil(2 * (keepAlivesPerMs + otherEntriesPerMs) * messageIntervalMs)
  if (entries <= 1 || entries <= Math.min(maxEntriesPerMessage, maxMessageBytes / ENTRY_BYTES)) return plan
  const enlarged = {
    maxEntriesPerMessage: Math.max(maxEntriesPerMessage, entries),
    maxMessageBytes: Math.max(maxMessageBytes, entries * ENTRY_BYTES),
  }
  return { ...plan, core: { ...core, ...enlarged } }
}

/** Whether the plan's messages are still large enough for the majority phase, if each round trip takes `delayMs` longer. */
export function hasSpareCapacity(plan: Plan, delayMs: number): boolean {
  const delayed = { ...plan, network: { ...plan.network, delayMs: plan.network.delayMs + delayMs / 2 } }
  return withSpareCapacity(delayed, PHASE_ENTRIES_PER_MS) === delayed
}
