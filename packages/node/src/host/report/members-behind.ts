/**
 * Finds the members that stay behind their group. A follower that gets only heartbeats cannot tell, because its own commit index stays low.
 * Some lag is normal in a busy group, so the test is one of time: whether the member reaches an index that was committed a while ago.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberId } from '@balsa/raft'
import type { ListedGroup } from '@balsa/raft/internal'
import { changeOf } from './group-report.js'
import type { OwnMember } from './own-reports.js'

/** How long a member may take to reach that index. */
const BEHIND_MS = 2000
const POLL_MS = 250

type Reports = ReadonlyMap<MemberId, OwnMember>
type Ask = (ids: ReadonlySet<MemberId>, timeoutMs: number) => Promise<Reports>

interface Lagging {
  readonly id: MemberId
  readonly index: number
}

function lacks(report: OwnMember | undefined, index: number): boolean {
  return report?.state === 'running' && report.leader !== null && (report.appliedIndex ?? index) < index
}

/** Leaves out the members that a move or a resize is adding or removing. */
function laggingIn(group: ListedGroup, reports: Reports): Lagging[] {
  const ids = group.votes.flat().map(({ id }) => id)
  const index = Math.max(...ids.map((id) => reports.get(id)?.commitIndex ?? 0))
  return ids.filter((id) => changeOf(group, id) === null && lacks(reports.get(id), index)).map((id) => ({ id, index }))
}

/** Asks the lagging members again until they have caught up. Finds none if `untilMs`, on `performance.now()`, leaves too little time. */
export async function findBehind(groups: readonly ListedGroup[], reports: Reports, ask: Ask, untilMs: number): Promise<Set<MemberId>> {
  const verdictMs = performance.now() + BEHIND_MS
  let lagging = groups.flatMap((group) => laggingIn(group, reports))
  const ids = (): Set<MemberId> => new Set(lagging.map(({ id }) => id))
  for (let askedMs = 0; lagging.length > 0 && askedMs < verdictMs;) {
    if (Math.max(verdictMs, performance.now()) + POLL_MS >= untilMs) return new Set()
    await sleep(POLL_MS)
    askedMs = performance.now()
    const latest = await ask(ids(), Math.max(1, Math.ceil(untilMs - askedMs)))
    lagging = lagging.filter(({ id, index }) => lacks(latest.get(id), index))
  }
  return ids()
}
