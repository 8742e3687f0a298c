import type { Coverage } from '../world/coverage.js'
import type { Observer } from '../world/observer.js'

/** The steps of a transfer, in their order. */
export const MILESTONES = ['begun', 'captured', 'chunk', 'lastChunk', 'received', 'installed', 'restored'] as const
export type Milestone = (typeof MILESTONES)[number]

export const timesReached = (coverage: Coverage, milestone: Milestone): number => coverage.count(`transfer ${milestone}`)

/** Counts each milestone as a coverage point. It uses only messages, public events and the calls of the state machine. */
export function milestoneObserver(coverage: () => Coverage): Observer {
  const reach = (milestone: Milestone): void => coverage().hit(`transfer ${milestone}`)
  return {
    name: 'milestones',
    snapshotBegun: () => reach('captured'),
    stateShared: () => reach('captured'),
    heard: (_life, _core, message) => {
      if (message.type === 'installSnapshot') reach(message.done ? 'lastChunk' : 'chunk')
    },
    stepped: (_life, _core, { type }) => {
      if (type === 'snapshotReceived') reach('received')
    },
    effects: (_life, _core, { events, restore }) => {
      if (restore !== null) reach('installed')
      for (const event of events) if (event.type === 'peerState' && event.state === 'snapshot') reach('begun')
    },
    restored: ({ replica }) => {
      if (replica !== null) reach('restored')
    },
  }
}
