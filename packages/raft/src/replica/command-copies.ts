/**
 * The log owns its bytes. A caller may reuse the buffer that it has proposed, and a state machine may keep or change the one that it
 * applies, so both are copies. Otherwise a member that gets the entry later would apply other bytes than the rest.
 */
import { type Entry, plainBytes } from '../base/types.js'
import type { AppliedCommand } from '../ports/state-machine.js'
import { isBytes } from './calls/calls.js'

/** Marks Balsa's own state machines, which need no copies: their commands are encoded for the log alone, and never changed. */
export const SHARES_COMMANDS: unique symbol = Symbol('shares commands')

/** Returns anything but bytes as it is, so that the usual check refuses it. */
export const copyOfCommand = (command: Uint8Array): Uint8Array => (isBytes(command) ? new Uint8Array(command) : command)

/** Each command gets a buffer of its own. A shared one would stay in memory for a single kept command, and be emptied by a transfer. */
export const appliedCopy = ({ index, term, timeMs, payload }: Entry): AppliedCommand => ({
  index,
  term,
  timeMs,
  command: new Uint8Array(payload),
})

/** Converts to a plain Uint8Array: the leader may hold the caller's Buffer, and all state machines must see the same type. */
export const appliedView = ({ index, term, timeMs, payload }: Entry): AppliedCommand => ({
  index,
  term,
  timeMs,
  command: plainBytes(payload),
})
