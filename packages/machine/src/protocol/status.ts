import { type ByteReader, type ByteWriter, everyOf } from '@balsa/util/internal'
import { type MembershipRole, readMembershipRole, writeMembershipRole } from './admin.js'

/** A member's current Raft role. */
export type MemberRole = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/** One member of the cluster's configuration. */
export interface MemberSummary {
  /** The member's id. */
  readonly id: number
  /** The member's name. */
  readonly name: string
  /** Where peers reach it. */
  readonly address: string
  /** Where clients reach it; empty when it serves none. */
  readonly clientAddress: string
  /** Whether it votes and holds data. */
  readonly role: MembershipRole
}

/** One member's view of itself and the cluster. */
export interface MemberStatus {
  /** The cluster's id. */
  readonly clusterId: number
  /** This member's id. */
  readonly memberId: number
  /** This member's name. */
  readonly name: string
  /** The release of Balsa that this member runs. */
  readonly version: string
  /** The cluster version that this member has applied. The client takes it from the handshake. */
  readonly clusterVersion?: number
  /** The highest cluster version that this member supports and is allowed to use. */
  readonly maxClusterVersion?: number
  /** This member's Raft role. */
  readonly role: MemberRole
  /** This member's Raft term. */
  readonly term: number
  /** The leader's id, or null if this member knows no leader. */
  readonly leaderId: number | null
  /** Client address of the leader; empty when unknown. */
  readonly leaderAddress: string
  /** The highest log index that this member knows to be committed. */
  readonly commitIndex: number
  /** The highest log index that this member has applied. */
  readonly appliedIndex: number
  /** The index of the first entry in this member's log. */
  readonly firstIndex: number
  /** The index of the last entry in this member's log. */
  readonly lastIndex: number
  /** The last log index that the newest snapshot covers, or 0 without one. */
  readonly snapshotIndex: number
  /** The bytes of log that a snapshot taken now would free. */
  readonly logBytes: number
  /** The store's revision on this member. */
  readonly revision: number
  /** The number of keys. */
  readonly keys: number
  /** The total size of the current keys and values. */
  readonly dataBytes: number
  /** The number of open client sessions. */
  readonly sessions: number
  /** A hash of all commands and results up to `stateHashIndex`. Members with equal indexes and different hashes have diverged. */
  readonly stateHash: string
  /** The last log index that `stateHash` covers. */
  readonly stateHashIndex: number
  /** The members in this member's configuration. */
  readonly members: readonly MemberSummary[]
}

/** The wire number is the position, so only append to this list. */
const ROLES = everyOf<MemberRole>()(['follower', 'preCandidate', 'candidate', 'leader'])

const NUMBERS = [
  'clusterId',
  'memberId',
  'term',
  'commitIndex',
  'appliedIndex',
  'firstIndex',
  'lastIndex',
  'snapshotIndex',
  'logBytes',
  'revision',
  'keys',
  'dataBytes',
  'sessions',
  'stateHashIndex',
] as const satisfies readonly (keyof MemberStatus)[]

const TEXTS = ['name', 'version', 'leaderAddress', 'stateHash'] as const satisfies readonly (keyof MemberStatus)[]

/** The smallest encoded member: an id, three empty strings and a role. */
const SMALLEST_MEMBER_BYTES = 5

export function writeStatus(writer: ByteWriter, status: MemberStatus): void {
  for (const field of NUMBERS) writer.varint(status[field])
  for (const field of TEXTS) writer.string(status[field])
  writer.u8(ROLES.indexOf(status.role))
  writer.varint(status.leaderId ?? 0)
  writer.varint(status.members.length)
  for (const member of status.members) {
    writer.varint(member.id)
    writer.string(member.name)
    writer.string(member.address)
    writer.string(member.clientAddress)
    writeMembershipRole(writer, member.role)
  }
}

export function readStatus(reader: ByteReader): MemberStatus {
  const numbers = readFields(NUMBERS, (field) => reader.varint(field))
  const texts = readFields(TEXTS, (field) => reader.string(field))
  const role = ROLES[reader.u8('role')]
  if (role === undefined) reader.fail('role', 'unknown')
  const leaderId = reader.varint('leaderId')
  const members: MemberSummary[] = []
  for (let left = reader.count('members', SMALLEST_MEMBER_BYTES); left > 0; left--) {
    members.push({
      id: reader.varint('member id'),
      name: reader.string('member name'),
      address: reader.string('member address'),
      clientAddress: reader.string('member clientAddress'),
      role: readMembershipRole(reader),
    })
  }
  return { ...numbers, ...texts, role, leaderId: leaderId === 0 ? null : leaderId, members }
}

/** `fields` is always one of the constant lists above, so no property name comes from the wire. */
function readFields<Field extends string, Value>(fields: readonly Field[], read: (field: Field) => Value): Record<Field, Value> {
  return Object.fromEntries(fields.map((field) => [field, read(field)])) as Record<Field, Value>
}
