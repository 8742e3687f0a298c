/** Carries errors in JSON. */
import { BalsaError } from '@balsa/raft'
import { isErrorCode, messageOf } from '@balsa/util/internal'
import type { ReportedError } from './report-types.js'

/** An application's error may have a message of any length. */
const MAX_TEXT_LENGTH = 1024

export function reportedError(error: unknown): ReportedError {
  const { code, message, hint } = error instanceof BalsaError ? error : new BalsaError('OUTCOME_UNKNOWN', messageOf(error))
  const shortened = (text: string): string => text.slice(0, MAX_TEXT_LENGTH).toWellFormed()
  return { code, message: shortened(message), hint: hint === undefined ? null : shortened(hint) }
}

/** A later release may have further codes. */
export const errorFrom = ({ code, message, hint }: ReportedError): BalsaError =>
  new BalsaError(isErrorCode(code) ? code : 'OUTCOME_UNKNOWN', message, { hint: hint ?? undefined })
