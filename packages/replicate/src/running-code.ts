/** Knows which command or migration is running, for the calls that it makes without its state argument. */
import { BalsaError } from '@balsa/raft'
import type { Program } from './program.js'
import type { InspectingCode } from './state/transaction.js'
import type { TimerChange } from './timers/timer-table.js'

/** What the member that runs a command knows about timers. */
export interface TimerScope {
  readonly program: Program
  nowMs(): number
  /** Throws FEATURE_UNAVAILABLE if a member could not apply a change of the timers. */
  requireSupport(): void
}

export interface RunningCode {
  readonly name: string
  readonly scope: TimerScope
  /** The timers that it has set or cancelled so far, if any. */
  timers?: TimerChange[]
  /** The time that it has been told, if any. */
  nowMs?: number
}

/** Commands are synchronous, so there is at most one on a thread. */
let running: RunningCode | null = null

export const runningCode = (): RunningCode | null => running

export function endOfCode(): void {
  running = null
}

export const runningAs =
  (own: RunningCode, code: InspectingCode): InspectingCode =>
  (state, holds) => {
    running = own
    try {
      return code(state, holds)
    } finally {
      endOfCode()
    }
  }

/**
 * Refuses a call that a command makes through a handle. It would be a command of its own, which takes effect once for every run of the
 * outer command, even if that one fails. Throws instead of rejecting, so that the outer command fails even if it ignores the call's result.
 */
export function requireNotNested(name: string, args: readonly unknown[]): void {
  if (running === null) return
  const shown = args.every((arg) => typeof arg === 'number') ? args : ['...']
  throw new BalsaError('INVALID', `"${running.name}" called commands.${name}() while it was running`, {
    hint: `Call the function itself, as in this.${name}(${['state', ...shown].join(', ')}).`,
  })
}
