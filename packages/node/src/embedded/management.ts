/** The management calls of an embedded store. They run on the member's thread, so arguments and results are plain data. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberDetail } from '@balsa/kv'
import type { AdminAnswer, AdminRequest } from '@balsa/machine/internal'
import { asMemberId, BalsaError, type MembershipChange } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import type { Member as ServerMember } from '@balsa/server'
import type { StoreStatus } from './management-types.js'
import type { BackupRequest } from './membership-calls.js'
import { type MembershipCall, type MembershipAdmin, type MembershipRequest, manageMembership } from './membership-requests.js'
import { saveBackup } from './save-backup.js'

type Member = Pick<ServerMember, 'service' | 'store' | 'readiness' | 'status' | 'isConnected' | 'metrics'>

const RETRY_DELAY_MS = 50
/** The standard series of a process. The application's own metrics library has them too, and Prometheus refuses duplicates. */
const PROCESS_SERIES = /^(?:# \w+ )?process_.*\n/gm

const admin = (member: Member, request: AdminRequest, { timeoutMs }: MembershipCall): Promise<AdminAnswer> =>
  member.service.admin(request, { untilMs: performance.now() + timeoutMs })

/** Applies a membership change. Retries while an earlier one, such as an automatic promotion, is pending. */
async function changeMembership(
  member: Member,
  changes: readonly MembershipChange[],
  { timeoutMs, force = false }: MembershipCall,
): Promise<void> {
  const untilMs = performance.now() + timeoutMs
  for (;;) {
    try {
      await member.service.admin({ type: 'change', changes, force }, { untilMs })
      // Catch up, so that the next `status` on this instance shows the change.
      return await member.service.catchUp()
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'MEMBERSHIP_PENDING' || performance.now() + RETRY_DELAY_MS >= untilMs)
        throw error
    }
    await sleep(RETRY_DELAY_MS)
  }
}

async function members(member: Member, call: MembershipCall): Promise<readonly MemberDetail[]> {
  const answer = await admin(member, { type: 'members' }, call)
  invariant(answer.type === 'members', 'the leader responds with the member list')
  return answer.view.members
}

const adminOf = (member: Member): MembershipAdmin => ({
  members: (call) => members(member, call),
  change: (changes, call) => changeMembership(member, changes, call),
  transfer: (target, call) => admin(member, { type: 'transfer', target }, call).then(() => member.service.catchUp()),
})

export type ManagementRequest =
  MembershipRequest | BackupRequest | (MembershipCall & { readonly type: 'status' }) | (MembershipCall & { readonly type: 'metrics' })

function status(member: Member): StoreStatus {
  const own = member.status()
  return {
    ...own,
    ...member.readiness,
    ...member.service.versions,
    leader: own.members.find(({ id }) => id === own.leaderId)?.name ?? null,
    members: own.members.map((peer) => ({ ...peer, connected: peer.id === own.memberId || member.isConnected(asMemberId(peer.id)) })),
  }
}

export async function manage(member: Member, request: ManagementRequest): Promise<unknown> {
  if (request.type === 'status') return status(member)
  if (request.type === 'metrics') return member.metrics.registry.render().replace(PROCESS_SERIES, '')
  if (request.type !== 'backup') return manageMembership(adminOf(member), request)
  const consistency = request.stale ? 'stale' : 'linearizable'
  const untilMs = performance.now() + request.timeoutMs
  await member.store.readWithAge({ type: 'stats' }, { consistency, patient: true, untilMs })
  await member.store.whenRecovered?.({ untilMs })
  await member.service.applyRetention()
  return saveBackup(request.path, () => member.service.snapshot())
}
