/** The calls with which a running command or migration sets and cancels timers. They only record changes, which its record then carries. */
import { types } from 'node:util'
import { cloneState } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { encodeCall, requireKey } from '../call-entry.js'
import { type RunningCode, runningCode } from '../running-code.js'
import type { TimerChange } from './timer-table.js'

/** Lets a command or a migration schedule commands. Its calls are part of that command's transaction, and work nowhere else. */
export interface Timers {
  /** The Unix time in ms by which timers are due. It is constant during one command. In a test, it follows the test's clock. */
  now(): number
  /**
   * Runs `command` with `args` once, at the time `at` or soon after. It replaces any timer with this key. If the command throws, it is
   * retried with a backoff.
   * @param command one of the program's `commands`, such as `this.release`
   * @throws INVALID, TOO_LARGE, FEATURE_UNAVAILABLE.
   */
  set<Args extends readonly unknown[]>(
    key: string,
    at: number | Date,
    command: (state: never, ...args: Args) => unknown,
    ...args: Args
  ): void
  /**
   * Removes the timer with this key, if there is one.
   * @throws INVALID, FEATURE_UNAVAILABLE.
   */
  cancel(key: string): void
}

function running(call: string): RunningCode {
  const code = runningCode()
  if (code === null) throw new BalsaError('INVALID', `timers.${call} works only while a command or a migration runs`)
  return code
}

function record(call: string, change: TimerChange): void {
  const code = running(call)
  requireKey(`timers.${call}: the key`, change[0])
  code.scope.requireSupport()
  code.timers ??= []
  code.timers.push(change)
}

function timeOf(at: unknown): number {
  const atMs = typeof at === 'number' ? at : types.isDate(at) ? at.getTime() : Number.NaN
  if (Number.isNaN(new Date(atMs).getTime())) throw new BalsaError('INVALID', 'timers.set: the time must be a Date, or a Unix time in ms')
  return atMs
}

/** See {@link Timers}. */
export const timers: Timers = {
  now() {
    const code = running('now')
    return (code.nowMs ??= code.scope.nowMs())
  },
  set(key, at, command, ...args) {
    const { program } = running('set').scope
    const name = program.commandNames.get(command)
    if (name === undefined) {
      const hint = 'Pass the function itself, as in timers.set(key, at, this.release, seat). An arrow function has no `this`.'
      throw new BalsaError('INVALID', "timers.set: the command must be one of the program's commands", { hint })
    }
    // The time and the arguments may be parts of the state.
    const copy = cloneState({ at, args })
    const encoded = encodeCall(name, copy.args)
    if (encoded.length > program.maxEntryBytes)
      throw new BalsaError('TOO_LARGE', `timers.set: arguments of ${encoded.length} bytes exceed limits.maxCommandBytes`)
    record('set', [key, { atMs: timeOf(copy.at), command: encoded }])
  },
  cancel: (key) => record('cancel', [key, null]),
}
