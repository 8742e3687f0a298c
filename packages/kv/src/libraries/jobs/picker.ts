/** Decides which tokens a worker claims next. */
import type { Candidate } from './window.js'

/** A token's hash assigns it to one worker. Other workers wait this long before they claim it, which avoids conflicting claims. */
export const STEAL_AFTER_MS = 10
/** Once a token has waited this long, every worker treats it as assigned to itself, so that a backlog of slow jobs starts in order. */
const OVERDUE_MS = 1000

export interface PickInput {
  readonly candidates: readonly (readonly Candidate[])[]
  readonly free: number
  readonly nowMs: number
  readonly wallMs: number
  readonly stealAfterMs: number
  /** Whether the worker is neither running nor claiming any job. */
  readonly isIdle: boolean
  /** Whether the process is already running a suspect job (see `isSuspect`). */
  readonly hasSuspect: boolean
  isOwn(candidate: Candidate): boolean
}

export interface Pick {
  readonly chosen: readonly Candidate[]
  /** The delay until the next poll, if nothing changes. */
  readonly waitMs: number
}

/** Whether the job was running when a worker died. Such a job runs alone, so that the next crash has only one possible cause. */
export const isSuspect = ({ token }: { readonly token: Candidate['token'] }): boolean => (token.crashes ?? 0) > 0

export function pick(input: PickInput): Pick {
  const { free, nowMs, wallMs, stealAfterMs } = input
  let waitMs = Infinity
  const due: Candidate[] = []
  for (const list of input.candidates) {
    for (const candidate of list) {
      if (candidate.isTimed && candidate.timeMs > wallMs) waitMs = Math.min(waitMs, candidate.timeMs - wallMs)
      else due.push(candidate)
    }
  }
  due.sort((a, b) => a.timeMs - b.timeMs)
  const chosen: Candidate[] = []
  const stealable: Candidate[] = []
  for (const candidate of due) {
    const ageMs = nowMs - (candidate.seenMs ??= nowMs)
    const isOwn = input.isOwn(candidate)
    if (chosen.length >= free) continue
    if (!isOwn && ageMs < stealAfterMs) waitMs = Math.min(waitMs, stealAfterMs - ageMs)
    else if (!isSuspect(candidate)) (isOwn || ageMs >= OVERDUE_MS ? chosen : stealable).push(candidate)
    else if (input.hasSuspect) continue
    else if (input.isIdle && chosen.length === 0) return { chosen: [candidate], waitMs }
    // The job may have crashed a worker, so it must run alone. Its assigned worker claims nothing more until it is idle; others skip it.
    else if (isOwn) return { chosen, waitMs }
  }
  return { chosen: [...chosen, ...stealable].slice(0, free), waitMs }
}
