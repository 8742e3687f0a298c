/**
 * Refuses a call that a command makes through a handle. It would be a command of its own, which takes effect once for every run of the
 * outer command, even if that one fails.
 */
import { BalsaError } from '@balsa/raft'
import type { InspectingCode } from './state/transaction.js'

/** The command or migration that is running. Commands are synchronous, so there is at most one on a thread. */
let running: string | null = null

export function endOfCode(): void {
  running = null
}

export const refusingNestedCalls =
  (name: string, code: InspectingCode): InspectingCode =>
  (state, holds) => {
    running = name
    try {
      return code(state, holds)
    } finally {
      endOfCode()
    }
  }

/** Throws instead of rejecting, so that the outer command fails even if it ignores the call's result. */
export function requireNotNested(name: string, args: readonly unknown[]): void {
  if (running === null) return
  const shown = args.every((arg) => typeof arg === 'number') ? args : ['...']
  throw new BalsaError('INVALID', `"${running}" called commands.${name}() while it was running`, {
    hint: `Call the function itself, as in this.${name}(${['state', ...shown].join(', ')}).`,
  })
}
