/** Everything that can happen to one member, and how often the bounds allow it. */
import type { Message } from '../../packages/raft/src/core/messages.js'
import { type Bounds, idsOf, upTo } from './bounds.js'
import type { Member } from './member.js'

export type Action =
  | { readonly type: 'receive'; readonly message: Message }
  /** A long pause, after which the timers fire: a follower campaigns, and a leader with check-quorum steps down. */
  | { readonly type: 'timeout' }
  /** A long pause, after which a message arrives before the timers fire. It ends leader stickiness. */
  | { readonly type: 'pause' }
  /** Time passes on a leader. Only the check of progress does this, and no bound limits it. */
  | { readonly type: 'wait' }
  /** The oldest pending write completes. */
  | { readonly type: 'persist' }
  /** The `nth` oldest opening, verification or restore of a snapshot ends. */
  | { readonly type: 'verify'; readonly nth: number }
  /** The member crashes and restarts. Only the first `steps` steps of its pending writes survive. */
  | { readonly type: 'crash'; readonly steps: number }
  | { readonly type: 'propose' }
  | { readonly type: 'transfer'; readonly target: number }
  | { readonly type: 'snapshot'; readonly index: number }
  | { readonly type: 'loseLog' }
  | { readonly type: 'rejoin' }
  /** These are numbered from 0. A read's number identifies its result, and the others select an element of the bounds' list. */
  | { readonly type: 'read' | 'change' | 'tick'; readonly number: number }

/** How often each limited action has happened. */
export type Counts = Readonly<Partial<Record<Action['type'], number>>>

/** How often an action may happen in the whole cluster. Infinity if only the highest term limits it. */
export function limitOf(bounds: Bounds, type: Action['type']): number {
  switch (type) {
    case 'crash':
      return bounds.crashes
    case 'propose':
      return bounds.proposals
    case 'transfer':
      return bounds.transfers
    case 'snapshot':
      return bounds.snapshots
    case 'loseLog':
      return bounds.lostLogs
    case 'read':
      return bounds.reads
    case 'change':
      return bounds.changes.length
    case 'tick':
      return bounds.ticksMs.length
    default:
      return Infinity
  }
}

export function isAllowed(bounds: Bounds, counts: Counts, action: Action): boolean {
  const count = counts[action.type] ?? 0
  return 'number' in action ? action.number === count : count < limitOf(bounds, action.type)
}

/** The actions that a member can take in its present state, apart from receiving a message. */
export function actionsOf(bounds: Bounds, member: Member): Action[] {
  const { core, fence } = member.driven
  if (core === null) return (fence?.result ?? null) === null ? [] : [{ type: 'rejoin' }]
  const actions = [...storageActions(member), ...timerActions(bounds, member)]
  if (core.leaderId !== null) actions.push(...numbered('read', bounds))
  if (core.role === 'leader') {
    actions.push({ type: 'propose' }, ...numbered('change', bounds))
    if (core.term === 1 || !bounds.ticksOnlyFirstLeader) actions.push(...numbered('tick', bounds))
    for (const target of idsOf(bounds)) if (target !== core.id) actions.push({ type: 'transfer', target })
  }
  return actions.filter(({ type }) => limitOf(bounds, type) > 0)
}

const numbered = (type: 'read' | 'change' | 'tick', bounds: Bounds): Action[] =>
  upTo(limitOf(bounds, type)).map((position) => ({ type, number: position - 1 }))

function storageActions({ driven }: Member): Action[] {
  const { disk, running: core } = driven
  const actions: Action[] = [{ type: 'loseLog' }]
  if (disk.pending.length > 0) actions.push({ type: 'persist' })
  for (const nth of upTo(driven.slowWork?.length ?? 0)) actions.push({ type: 'verify', nth })
  for (let steps = 0; steps <= disk.pendingSteps; steps++) actions.push({ type: 'crash', steps })
  for (let index = (core.snapshotMeta?.index ?? 0) + 1; index <= core.commitIndex; index++) actions.push({ type: 'snapshot', index })
  return actions
}

function timerActions({ terms, candidates, options }: Bounds, member: Member): Action[] {
  const core = member.driven.running
  // Leases assume that no follower's clock runs faster than the leader's, so with them time passes only in a leader's ticks.
  if (options.leaseReads !== null) return []
  if (core.role === 'leader') return options.checkQuorum ? [{ type: 'timeout' }] : []
  const actions: Action[] = options.checkQuorum ? [{ type: 'pause' }] : []
  const mayCampaign = core.term < terms && (candidates[core.term + 1]?.includes(core.id) ?? true)
  // With pre-vote, a candidate's timeout may only repeat its requests, in the same term.
  const mayRepeat = options.preVote && core.role === 'candidate'
  if ((mayCampaign || mayRepeat) && member.state.promotable) actions.push({ type: 'timeout' })
  return actions
}
