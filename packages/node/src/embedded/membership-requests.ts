/** Runs the membership calls of `openStore`, `replicate` and `Replica.open`, which identify members by name instead of by ID. */
import type { MemberDetail } from '@balsa/kv'
import { asMemberId, BalsaError, type MemberId, type MembershipChange } from '@balsa/raft'

export interface MembershipCall {
  readonly timeoutMs: number
  readonly force?: boolean | undefined
}

/** A membership call as plain data, so that it can be sent to a worker thread. */
export type MembershipRequest = MembershipCall &
  (
    | { readonly type: 'members' }
    | { readonly type: 'add'; readonly name: string; readonly address: string; readonly learner: boolean }
    | { readonly type: 'replace'; readonly name: string; readonly address: string | undefined }
    | { readonly type: 'promote' | 'remove'; readonly name: string }
    | { readonly type: 'transfer'; readonly name: string | undefined }
  )

/** Sends membership requests to the leader. */
export interface MembershipAdmin {
  members(call: MembershipCall): Promise<readonly MemberDetail[]>
  change(changes: readonly MembershipChange[], call: MembershipCall): Promise<void>
  transfer(target: MemberId | null, call: MembershipCall): Promise<void>
}

/** ID 0 asks the cluster to assign an unused ID, so a removed member's name can be used again. */
const NEW_ID = asMemberId(0)

async function find(
  admin: MembershipAdmin,
  name: string,
  call: MembershipCall,
): Promise<{ readonly id: MemberId; readonly address: string }> {
  const all = await admin.members(call)
  const found = all.findLast((candidate) => candidate.name === name)
  if (found !== undefined) return { id: asMemberId(found.id), address: found.address }
  throw unknownMember(name, all)
}

export function unknownMember(name: string, members: readonly { readonly name: string }[]): BalsaError {
  const hint = `Its members are ${members.map((member) => member.name).join(', ')}.`
  return new BalsaError('MEMBER_UNKNOWN', `the cluster has no member ${JSON.stringify(name)}`, { hint })
}

export async function manageMembership(admin: MembershipAdmin, request: MembershipRequest): Promise<unknown> {
  const change = (one: MembershipChange): Promise<void> => admin.change([one], request)
  switch (request.type) {
    case 'members':
      return admin.members(request)
    case 'add': {
      const { name, address, learner } = request
      return change({ type: 'add', member: { id: NEW_ID, name, address, clientAddress: '' }, promote: !learner, witness: false })
    }
    case 'replace': {
      const { name } = request
      const { id, address } = await find(admin, name, request)
      return change({ type: 'replace', id, member: { id: NEW_ID, name, address: request.address ?? address, clientAddress: '' } })
    }
    case 'promote':
    case 'remove':
      return change({ type: request.type, id: (await find(admin, request.name, request)).id })
    case 'transfer':
      return admin.transfer(request.name === undefined ? null : (await find(admin, request.name, request)).id, request)
  }
}
