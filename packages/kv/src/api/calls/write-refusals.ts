/** The errors for the state machine's refusals of a write. Its result has only a code, so the text depends on the command. */
import { type RefusalCode, refusalError } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import type { Draft } from './draft.js'

const RESET = { hint: 'Reset the counter with put, or delete the key.' }

export const noCounter = (): BalsaError =>
  new BalsaError('INVALID', 'increment: the stored value is not a safe integer in decimal notation', RESET)

export const counterOverflow = (by: number): BalsaError =>
  new BalsaError('TOO_LARGE', `increment: the counter plus ${by} is not a safe integer`, RESET)

/** The arguments of an increment are checked before it is sent, so the state machine's INVALID and TOO_LARGE concern the stored value. */
export function writeRefusal(draft: Draft | null, code: RefusalCode): BalsaError {
  if (draft?.type === 'increment' && code === 'INVALID') return noCounter()
  if (draft?.type === 'increment' && code === 'TOO_LARGE') return counterOverflow(draft.by)
  return refusalError(code)
}
