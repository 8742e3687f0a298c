/**
 * The log owns its bytes. A caller may reuse the buffer that it has proposed, and a state machine may keep or change the one that it
 * applies, so both are copies. Otherwise a member that gets the entry later would apply other bytes than the rest.
 */
import { isBytes } from './calls/calls.js'

/** Marks Balsa's own state machines, which need no copies: their commands are encoded for the log alone, and never changed. */
export const SHARES_COMMANDS: unique symbol = Symbol('shares commands')

/** Returns anything but bytes as it is, so that the usual check refuses it. */
export const copyOfCommand = (command: Uint8Array): Uint8Array => (isBytes(command) ? new Uint8Array(command) : command)
