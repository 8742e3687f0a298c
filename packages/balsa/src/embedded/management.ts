/** The management calls of an embedded store. They run on the member's thread, so arguments and results are plain data. */
import { randomUUID } from 'node:crypto'
import { lstat, open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { NodeFileSystem } from '@balsa/host'
import type { AdminAnswer, AdminRequest, MemberDetail } from '@balsa/kv'
import { asMemberId, BalsaError, invariant, type MembershipChange, messageOf } from '@balsa/raft'
import { type Member, writeBackup } from '@balsa/server'
import { readSaved } from '../cli/saved-snapshot.js'
import type { BackupInfo, StoreStatus } from './managed-store.js'

interface Call {
  readonly timeoutMs: number
  readonly force?: boolean | undefined
}

const RETRY_DELAY_MS = 50
/** Makes the leader choose an id that was never used, so a removed member's name can be used again. */
const NEW_ID = asMemberId(0)

const admin = (member: Member, request: AdminRequest, { timeoutMs }: Call): Promise<AdminAnswer> =>
  member.service.admin(request, { untilMs: performance.now() + timeoutMs })

/** Waits for an earlier change, such as an automatic promotion, to finish first. */
export async function changeMembership(
  member: Member,
  changes: readonly MembershipChange[],
  { timeoutMs, force = false }: Call,
): Promise<void> {
  const untilMs = performance.now() + timeoutMs
  for (;;) {
    try {
      await member.service.admin({ type: 'change', changes, force }, { untilMs })
      // The next `status` on this instance shows the change.
      return await member.service.catchUp()
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'MEMBERSHIP_PENDING' || performance.now() + RETRY_DELAY_MS >= untilMs)
        throw error
    }
    await sleep(RETRY_DELAY_MS)
  }
}

async function members(member: Member, call: Call): Promise<readonly MemberDetail[]> {
  const answer = await admin(member, { type: 'members' }, call)
  invariant(answer.type === 'members', 'the leader answers with the member list')
  return answer.view.members
}

async function find(member: Member, name: string, call: Call): Promise<MemberDetail> {
  const all = await members(member, call)
  const found = all.findLast((candidate) => candidate.name === name)
  if (found !== undefined) return found
  const hint = `Its members are ${all.map((candidate) => candidate.name).join(', ')}.`
  throw new BalsaError('MEMBER_UNKNOWN', `the cluster has no member ${JSON.stringify(name)}`, { hint })
}

/** The file gets its name only when it is complete, verified and durable. */
async function backup(member: Member, path: string): Promise<BackupInfo> {
  const existing = await lstat(path).catch(() => null)
  if (existing?.isFile() === false) throw new BalsaError('INVALID', `backup: ${path} exists and is not a regular file`)
  const partial = `${path}.${randomUUID()}.part`
  try {
    const file = await open(partial, 'wx', 0o600)
    try {
      const hash = await writeBackup(member.service.snapshot(), (chunk) => file.writeFile(chunk))
      await file.writeFile(hash)
      await file.sync()
    } finally {
      await file.close()
    }
    const { head, fileBytes, sha256 } = await readSaved(partial)
    await rename(partial, path)
    await new NodeFileSystem().syncDirectory(dirname(path))
    return { path, revision: head.revision, bytes: fileBytes, sha256 }
  } catch (cause) {
    await rm(partial, { force: true }).catch(() => undefined)
    if (cause instanceof BalsaError) throw cause
    const hint = 'Choose a writable directory with enough space. The store is not affected.'
    throw new BalsaError('UNAVAILABLE', `backup: cannot write ${path}: ${messageOf(cause)}`, { cause, hint })
  }
}

export type ManagementRequest = Call &
  (
    | { readonly type: 'status' | 'members' }
    | { readonly type: 'add'; readonly name: string; readonly address: string; readonly learner: boolean }
    | { readonly type: 'replace'; readonly name: string; readonly address: string | undefined }
    | { readonly type: 'promote' | 'remove'; readonly name: string }
    | { readonly type: 'transfer'; readonly name: string | undefined }
    | { readonly type: 'backup'; readonly path: string; readonly stale: boolean }
  )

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
  const change = (one: MembershipChange): Promise<void> => changeMembership(member, [one], request)
  switch (request.type) {
    case 'status':
      return status(member)
    case 'members':
      return members(member, request)
    case 'add': {
      const { name, address, learner } = request
      return change({ type: 'add', member: { id: NEW_ID, name, address, clientAddress: '' }, promote: !learner, witness: false })
    }
    case 'replace': {
      const { id, name, address } = await find(member, request.name, request)
      return change({
        type: 'replace',
        id: asMemberId(id),
        member: { id: NEW_ID, name, address: request.address ?? address, clientAddress: '' },
      })
    }
    case 'promote':
    case 'remove':
      return change({ type: request.type, id: asMemberId((await find(member, request.name, request)).id) })
    case 'transfer': {
      const target = request.name === undefined ? null : (await find(member, request.name, request)).id
      await admin(member, { type: 'transfer', target }, request)
      return member.service.catchUp()
    }
    case 'backup': {
      const consistency = request.stale ? 'stale' : 'linearizable'
      await member.store.readWithAge({ type: 'stats' }, { consistency, patient: true, untilMs: performance.now() + request.timeoutMs })
      return backup(member, request.path)
    }
  }
}
