/** Decides which tokens a worker claims next. */
import type { Candidate } from './window.js'

/** A token's hash assigns it to one worker. Other workers wait at least this long before they claim it, which avoids conflicting claims. */
const STEAL_AFTER_MS = 10
/** Once a token has waited this long, every worker treats it as assigned to itself, so that a backlog of slow jobs starts in order. */
const OVERDUE_MS = 1000

/**
 * Returns how long a worker leaves a token to the `rank` workers that precede it for that token. The first two backups wait for
 * STEAL_AFTER_MS, and then twice as many join in each round. A round is long enough to see an earlier claim, so idle workers add no claims.
 */
export function stealDelayMs(rank: number, roundTripMs: number): number {
  if (rank === 0) return 0
  const round = Math.max(0, Math.floor(Math.log2(rank + 1)) - 1)
  return Math.min(OVERDUE_MS, STEAL_AFTER_MS + round * Math.max(STEAL_AFTER_MS, 2 * roundTripMs))
}

export interface PickInput {
  readonly candidates: readonly (readonly Candidate[])[]
  readonly free: number
  readonly nowMs: number
  readonly wallMs: number
  /** Whether the worker is neither running nor claiming any job. */
  readonly isIdle: boolean
  /** Whether the process is already running a suspect job (see `isSuspect`). */
  readonly hasSuspect: boolean
  /** The queue's `crashes` option. */
  readonly maxCrashes: number
  /** The worker's place in the order in which the workers may claim the token. 0 if the token is assigned to it. */
  rankOf(candidate: Candidate): number
  stealAfterMs(rank: number): number
}

export interface Pick {
  readonly chosen: readonly Candidate[]
  /** The delay until the next poll, if nothing changes. */
  readonly waitMs: number
}

/** Whether the job has crashed, and one more crash would make it a dead letter. It runs alone, so that no other job can cause that. */
export const isSuspect = ({ token: { crashes = 0 } }: Candidate, maxCrashes: number): boolean => crashes > 0 && crashes === maxCrashes - 1

/** Returns the tokens that are due, most urgent first, and the time until the next of the others is due. */
function dueCandidates({ candidates, wallMs }: PickInput): { readonly due: readonly Candidate[]; readonly nextDueInMs: number } {
  let nextDueInMs = Infinity
  const due: Candidate[] = []
  for (const list of candidates) {
    for (const candidate of list) {
      if (candidate.isTimed && candidate.timeMs > wallMs) nextDueInMs = Math.min(nextDueInMs, candidate.timeMs - wallMs)
      else due.push(candidate)
    }
  }
  due.sort((a, b) => a.priority - b.priority || a.timeMs - b.timeMs)
  return { due, nextDueInMs }
}

export function pick(input: PickInput): Pick {
  const { free, nowMs } = input
  const { due, nextDueInMs } = dueCandidates(input)
  let waitMs = nextDueInMs
  const chosen: Candidate[] = []
  const stealable: Candidate[] = []
  const early: Candidate[] = []
  let priority = due[0]?.priority
  for (const candidate of due) {
    const ageMs = nowMs - (candidate.seenMs ??= nowMs)
    // Compete for other workers' tokens rather than start a less urgent job.
    if (candidate.priority !== priority) chosen.push(...stealable.splice(0), ...early.splice(0))
    priority = candidate.priority
    if (chosen.length >= free) continue
    const rank = input.rankOf(candidate)
    const [isOwn, stealAfterMs] = [rank === 0, input.stealAfterMs(rank)]
    const isEarly = !isOwn && ageMs < stealAfterMs
    if (isEarly) waitMs = Math.min(waitMs, stealAfterMs - ageMs)
    if (!isSuspect(candidate, input.maxCrashes)) (isEarly ? early : isOwn || ageMs >= OVERDUE_MS ? chosen : stealable).push(candidate)
    else if (isEarly || input.hasSuspect) continue
    else if (input.isIdle && chosen.length === 0) return { chosen: [candidate], waitMs }
    // A suspect's assigned worker claims nothing more until it is idle; others skip the suspect.
    else if (isOwn) return { chosen, waitMs }
  }
  return { chosen: [...chosen, ...stealable].slice(0, free), waitMs }
}
