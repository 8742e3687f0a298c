/** Checks the arguments of management calls, and turns them into requests. */
import { resolve } from 'node:path'
import { formatAddress, parseAddress } from '@balsa/host/internal'
import type { MemberDetail } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { checkOptions, type OptionKind } from '@balsa/util/internal'
import type { ManagementOptions, MembershipCalls } from './management-types.js'
import type { MembershipCall, MembershipRequest } from './membership-requests.js'

export interface BackupRequest extends MembershipCall {
  readonly type: 'backup'
  readonly path: string
  readonly stale: boolean
}

function readCall(
  name: string,
  options: ManagementOptions,
  defaultMs: number,
  kinds: Readonly<Record<string, OptionKind>> = {},
): MembershipCall {
  checkOptions(name, options, { deadlineMs: 'number', ...kinds })
  const { deadlineMs = defaultMs } = options
  if (deadlineMs <= 0) throw new BalsaError('INVALID', `${name}: deadlineMs must be greater than 0, not ${deadlineMs}`)
  return { timeoutMs: deadlineMs }
}

function text(what: string, value: unknown): string {
  if (typeof value === 'string' && value !== '') return value
  throw new BalsaError('INVALID', `${what} must be a non-empty string`)
}

function peerAddress(call: string, address: string): string {
  try {
    return formatAddress(parseAddress(address))
  } catch (cause) {
    throw new BalsaError('INVALID', `${call}: address must be "host:port", not ${JSON.stringify(address)}`, { cause })
  }
}

export function backupRequest(path: string, options: ManagementOptions & { readonly stale?: boolean }, defaultMs: number): BackupRequest {
  const call = readCall('backup', options, defaultMs, { stale: 'boolean' })
  return { type: 'backup', path: resolve(text('backup: path', path)), stale: options.stale === true, ...call }
}

export function membershipCalls(
  { deadlineMs, isClustered }: { readonly deadlineMs: number; readonly isClustered: boolean },
  send: (request: MembershipRequest) => Promise<unknown>,
): MembershipCalls {
  const requireCluster = (call: string): void => {
    if (isClustered) return
    throw new BalsaError('INVALID', `${call}: a single node has no peer port`, { hint: 'Reopen it with id and members to grow it.' })
  }
  return {
    async members(options = {}) {
      return (await send({ type: 'members', ...readCall('members', options, deadlineMs) })) as readonly MemberDetail[]
    },
    async addMember(name, address, options = {}) {
      const call = readCall('addMember', options, deadlineMs, { learner: 'boolean' })
      requireCluster('addMember')
      const added = { name: text('addMember: name', name), address: peerAddress('addMember', address) }
      await send({ type: 'add', ...added, learner: options.learner === true, ...call })
    },
    async promoteMember(name, options = {}) {
      await send({ type: 'promote', name: text('promoteMember: name', name), ...readCall('promoteMember', options, deadlineMs) })
    },
    async removeMember(name, options = {}) {
      const call = readCall('removeMember', options, deadlineMs, { force: 'boolean' })
      await send({ type: 'remove', name: text('removeMember: name', name), force: options.force, ...call })
    },
    async replaceMember(name, options = {}) {
      const call = readCall('replaceMember', options, deadlineMs, { address: 'string' })
      requireCluster('replaceMember')
      const address = options.address === undefined ? undefined : peerAddress('replaceMember', options.address)
      await send({ type: 'replace', name: text('replaceMember: name', name), address, ...call })
    },
    async transferLeadership(name, options = {}) {
      if (name !== undefined) text('transferLeadership: name', name)
      await send({ type: 'transfer', name, ...readCall('transferLeadership', options, deadlineMs) })
    },
  }
}
