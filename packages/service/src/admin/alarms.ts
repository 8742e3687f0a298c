/** Combines the replicated alarms with those that this member derives itself. */
import type { AlarmDetail } from '@balsa/kv'
import type { KvStats } from '@balsa/machine/internal'
import type { Divergence } from '@balsa/raft/internal'

export interface AlarmSources {
  readonly stats: Pick<KvStats, 'noSpace' | 'alarms'>
  /** The known divergence between members' states, or null. */
  readonly divergence: Divergence | null
  readonly memberId: bigint
  /** The leader's id, or 0 if unknown. The quota alarm is attributed to the leader, which decides whether the quota is exceeded. */
  readonly leaderId: bigint
}

/** Returns the raised alarms, plus `corrupt` for members that may have diverged and `full` for an exceeded quota, without duplicates. */
export function allAlarms({ stats, divergence, memberId, leaderId }: AlarmSources): readonly AlarmDetail[] {
  const raised = stats.alarms.map(
    ({ kind, member }): AlarmDetail => ({ kind, member: BigInt.asUintN(64, member), byHand: kind !== 'full' }),
  )
  const corrupt = suspects(divergence, memberId).map((member): AlarmDetail => ({ kind: 'corrupt', member, byHand: false }))
  const full: readonly AlarmDetail[] = stats.noSpace ? [{ kind: 'full', member: leaderId, byHand: false }] : []
  const all = new Map<string, AlarmDetail>()
  for (const alarm of [...raised, ...corrupt, ...full]) {
    const place = `${alarm.kind} ${alarm.member} ${alarm.byHand}`
    if (!all.has(place)) all.set(place, alarm)
  }
  return [...all.values()]
}

function suspects(divergence: Divergence | null, memberId: bigint): readonly bigint[] {
  if (divergence === null) return []
  const others = divergence.members.map(BigInt)
  if (divergence.suspect === 'other') return others
  return divergence.suspect === 'this' ? [memberId] : [memberId, ...others]
}
