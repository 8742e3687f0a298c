import { type Entry, EntryType } from '../../base/types.js'
import type { StateMachine } from '../../ports/state-machine.js'
import type { Driver } from '../driver.js'
import type { EventOf } from '../events.js'
import { decodeSessionCommand, EXACTLY_ONCE_TAG } from '../sessions/session-format.js'
import { SessionMachine } from '../sessions/session-machine.js'
import type { SessionOutcome } from '../sessions/session-table.js'

type Commands = EventOf<'applied'>['commands']

/** Emits `applied` after each batch, while that event has a listener. */
export function emitApplied({ applyLoop, events }: Pick<Driver, 'applyLoop' | 'events'>, machine: StateMachine): void {
  applyLoop.listeners.push((entries, results) => {
    if (!events.wants('applied')) return
    const commands = commandsOf(entries, results)
    events.emit({
      type: 'applied',
      index: applyLoop.appliedIndex,
      commands: machine instanceof SessionMachine ? withoutSessions(commands) : commands,
    })
  })
}

function commandsOf(entries: readonly Entry[], results: readonly unknown[]): Commands {
  return entries
    .filter(({ type }) => type === EntryType.command)
    .slice(0, results.length)
    .map(({ index, term, timeMs, payload }, at) => ({ index, term, timeMs, command: new Uint8Array(payload), result: results[at] }))
}

/** Returns the commands as the application's state machine has seen them: without headers and duplicates. */
function withoutSessions(commands: Commands): Commands {
  return commands.flatMap((logged) => {
    const outcome = logged.result as SessionOutcome<unknown>
    if (outcome === 'forgotten' || outcome.index !== logged.index || !('result' in outcome)) return []
    const { command } = decodeSessionCommand(EXACTLY_ONCE_TAG, logged.command) ?? logged
    return [{ ...logged, command, result: outcome.result }]
  })
}
