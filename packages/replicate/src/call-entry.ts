/** A call of a command as bytes: its name, its arguments and its request id. */
import { decodeValue, encodeWith, requirePassable } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import type { CallEntry } from './entries.js'

/** A call of a member, or the command of a timer. */
export interface EncodedCall {
  readonly command: Uint8Array
}

const MAX_KEY_LENGTH = 256

/** Checks a request id or a timer's key. Throws INVALID. */
export function requireKey(subject: string, key: unknown): void {
  if (typeof key !== 'string' || key.length === 0 || key.length > MAX_KEY_LENGTH)
    throw new BalsaError('INVALID', `${subject} must be a string of 1 to ${MAX_KEY_LENGTH} characters`)
}

/** Throws INVALID. */
export function encodeCall(name: string, args: readonly unknown[], requestId?: string): Uint8Array {
  if (requestId !== undefined) requireKey('requestId', requestId)
  const entry: CallEntry = requestId === undefined ? ['call', name, args] : ['call', name, args, requestId]
  return encodeWith(entry, { check: requirePassable })
}

export const decodeCall = ({ command }: EncodedCall): CallEntry => decodeValue(command) as CallEntry
