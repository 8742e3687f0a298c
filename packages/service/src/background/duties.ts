import { type LeaderDuty, refusalError, Upkeep } from '@balsa/kv'
import type { PeerClient } from '../peers/peer-client.js'
import type { ServiceSettings } from '../service-options.js'
import type { MemberStore, StoreCallOptions } from '../store/member-store.js'
import { AutoCompaction } from './auto-compaction.js'
import { type Divergence, DivergenceWatch } from './divergence-watch.js'
import { refuseOlderMembers } from './version-gate.js'

/** Everything that a member does without being asked. */
export interface Duties {
  divergence(): Divergence | null
  stop(): void
}

/** `store` has the member's own rights. */
export function startDuties(settings: ServiceSettings, store: MemberStore, peers: PeerClient, leader: LeaderDuty): Duties {
  const { clock, machine, replica } = settings
  leader.start(replica)
  const maintenance = Upkeep.begin(clock, machine, replica, settings.quotaBackendBytes, {
    id: replica.id,
    members: () => replica.status().configuration.members.map(({ id }) => id),
    execute: (alarm) => store.execute(alarm, deadline(settings)),
  })
  const comparison = compareHashes(settings, peers)
  const gate = refuseOlderMembers(settings, () => peers.closeLegacyConnections())
  const duties = [leader, gate, maintenance, comparison, compactAutomatically(settings, store)]
  return {
    divergence: () => comparison?.current ?? null,
    stop: () => {
      for (const duty of duties) duty?.stop()
    },
  }
}

const deadline = ({ clock, requestTimeoutMs }: ServiceSettings): StoreCallOptions => ({ untilMs: clock.now() + requestTimeoutMs })

function compareHashes(settings: ServiceSettings, peers: PeerClient): DivergenceWatch | null {
  const { clock, random, logger, machine, replica, divergenceCheckMs } = settings
  if (divergenceCheckMs === null) return null
  return new DivergenceWatch({
    clock,
    random,
    logger,
    everyMs: divergenceCheckMs,
    others: () => {
      const { members, witnesses } = replica.status().configuration
      return members.filter(({ id }) => id !== replica.id && !witnesses.includes(id))
    },
    marks: () => machine.hashMarks,
    ask: (id) => peers.admin(id, { type: 'stateHashes' }, deadline(settings)),
    onVerdict: (reason) => replica.reportUnfit(reason),
  })
}

function compactAutomatically(settings: ServiceSettings, store: MemberStore): AutoCompaction | null {
  const { autoCompaction: setting, clock, logger, replica } = settings
  if (setting === null) return null
  return new AutoCompaction({
    setting,
    clock,
    logger,
    isLeader: () => replica.role === 'leader',
    revision: () => store.revision(),
    compact: async (revision) => {
      const result = await store.execute({ type: 'compact', stamp: null, revision }, deadline(settings))
      if (result.type === 'refused') throw refusalError(result.code)
    },
  })
}
