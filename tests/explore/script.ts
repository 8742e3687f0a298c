/** Writes a trace as a golden script, and runs it. The result can be saved in packages/raft/testdata as it is. */
import type { Message } from '../../packages/raft/src/core/messages.js'
import { runScript } from '../../packages/raft/src/testing/core/golden-script.test-support.js'
import type { Action } from './actions.js'
import { type Bounds, type Change, hasSnapshots, idsOf, LONG_PAUSE_MS, upTo, WAIT_MS } from './bounds.js'
import type { Violation } from './checks.js'
import { COMMAND } from './member.js'
import type { Delivery } from './member-states.js'
import type { Replayed } from './trace.js'

export function scriptOf(bounds: Bounds, replayed: readonly Replayed[], violation: Violation): string {
  const prepared = bounds.preparation.flatMap(({ member, action, reaches }) =>
    action.type === 'timeout' && reaches.length === bounds.voters
      ? [`elect ${member}`]
      : [...commandsOf(bounds, member, action), ...(reaches.length > 0 ? [`stabilize ${reaches.join(' ')}`, 'drop'] : [])],
  )
  const searched = replayed.flatMap(({ move, earlier }) =>
    move.action.type === 'receive' ? [receiveCommand(move as Delivery, earlier)] : commandsOf(bounds, move.member, move.action),
  )
  if (violation.property === 'progress') searched.push('drop', 'status')
  const lines = (commands: readonly string[]): string => commands.map((command) => `> ${command}\n`).join('')
  return runScript(`# Violates ${violation.message}.\n\n${lines([...foundingCommands(bounds), ...prepared])}\n${lines(searched)}`)
}

function foundingCommands(bounds: Bounds): string[] {
  const { leaseReads, ...options } = bounds.options
  const settings = Object.entries({
    ...(bounds.witnesses.length === 0 ? {} : { witnesses: bounds.witnesses.join(',') }),
    ...(leaseReads === null ? {} : { leaseReads: leaseReads.maxClockDrift }),
    ...options,
  })
  const ids = idsOf(bounds)
  const commands = [`found ${upTo(bounds.voters).join(' ')} ${settings.map((setting) => setting.join('=')).join(' ')}`]
  commands.push(...ids.slice(bounds.voters).map((id) => `spare ${id}`))
  if (!bounds.hasSlowDisks) return [...commands, 'instant-disks']
  return hasSnapshots(bounds) ? [...commands, ...ids.map((id) => `hold-snapshots ${id}`)] : commands
}

function changeCommand(id: number, change: Change): string {
  const options = Object.entries(change).map(([name, ids]) => `${name}=${ids.join(',')}`)
  return `${'add' in change ? 'change' : 'configure'} ${id} ${options.join(' ')}`
}

function receiveCommand(delivery: Delivery, earlier: readonly Delivery[]): string {
  const filterOf = ({ from, to, type }: Message): string => `from=${from} to=${to} type=${type}`
  const filter = filterOf(delivery.action.message)
  const nth = earlier.filter(({ action }) => filterOf(action.message) === filter).lastIndexOf(delivery) + 1
  return `receive ${filter}${nth === 1 ? '' : ` nth=${nth}`}`
}

function commandsOf(bounds: Bounds, id: number, action: Action): string[] {
  switch (action.type) {
    case 'timeout':
      return [`clock ${id} ${LONG_PAUSE_MS}`, `tick 0 ${id}`]
    case 'tick':
      return [`clock ${id} ${bounds.ticksMs[action.number]}`, `tick 0 ${id}`]
    case 'wait':
      return [`clock ${id} ${WAIT_MS}`, `tick 0 ${id}`]
    case 'pause':
      return [`clock ${id} ${LONG_PAUSE_MS}`]
    case 'verify':
      return [`verify ${id} nth=${action.nth}`]
    case 'crash':
      return [`crash ${id} steps=${action.steps}`, `restart ${id}`]
    case 'propose':
      return [`propose ${id} ${COMMAND}`]
    case 'transfer':
      return [`transfer ${id} ${action.target}`]
    case 'change':
      return [changeCommand(id, bounds.changes[action.number] as Change)]
    case 'snapshot':
      return [`compact ${id} ${action.index} checksum=${action.index}`]
    case 'loseLog':
      return [`lose-log ${id}`]
    default:
      return [`${action.type} ${id}`]
  }
}
