/**
 * The bodies of `admin` frames (requests.ts, responses.ts):
 *
 *     request   u8 1 members   |
 *               u8 2 change    | u8 force | varint count, changes
 *               u8 3 transfer  | varint target (0 = the most up-to-date voter)
 *               u8 4 stateHashes
 *               u8 5 alarms    | u8 disarm
 *     change    u8 1 add       | member | u8 promote | u8 witness
 *               u8 2 promote, 3 demote, 4 remove | varint id
 *               u8 5 replace   | varint id | member
 *               u8 6 update    | member
 *     member    varint id (0 = the cluster chooses) | string name | string address | string clientAddress
 *     answer    u8 1 members   | varint clusterId | varint leaderId | varint term | varint commitIndex | varint count, rows
 *               u8 2 changed   | varint index | varint count, ids of the new members, in the order of the changes
 *               u8 3 transferred | varint leaderId
 *               u8 4 stateHashes | varint memberId | varint count, marks: varint index, string hash
 *               u8 5 alarms    | varint count, active alarms | varint count, cleared alarms
 *     alarm     as in the state (model/alarms.ts) | u8 raised by an operator
 *     row       member | u8 role | u8 stage | varint replaces (0 = none) | varint rounds | varint lag | u8 healthy | varint heardMsAgo
 *               | u8 sending
 *
 * A row that is not healthy, has heardMsAgo 0 and is not probed means a stalled disk.
 */
import { asMemberId, type Member, type MembershipChange } from '@balsa/raft'
import { type ByteReader, type ByteWriter, type CodeIn, everyOf } from '@balsa/util/internal'
import type { HashMark } from '../machine/hash-marks.js'
import { type RaisedAlarm, readAlarm, writeAlarm } from '../model/alarms.js'

export type AdminRequest =
  | { readonly type: 'members' }
  /** A member with id 0 gets an id from the cluster. */
  | { readonly type: 'change'; readonly changes: readonly MembershipChange[]; readonly force: boolean }
  /** A null target selects the most up-to-date voter. */
  | { readonly type: 'transfer'; readonly target: number | null }
  /** Served by the receiving member itself, leader or not. */
  | { readonly type: 'stateHashes' }
  /** Lists the alarms. With `disarm`, it also clears those that operators raised. */
  | { readonly type: 'alarms'; readonly disarm: boolean }

/** The requests that any current leader can serve, so they may be retried on another member. */
export type LeaderRequest = Exclude<AdminRequest, { readonly type: 'stateHashes' }>

/** A `voter` votes and holds the data. A `learner` holds the data and does not vote. A `witness` votes and holds no data. */
export type MembershipRole = 'voter' | 'learner' | 'witness'

/**
 * Whether a member is changing. One that is `joining` becomes a voter once it has caught up. One that is `leaving` is removed when the
 * pending change completes.
 */
export type MembershipStage = 'settled' | 'joining' | 'leaving'

/** One member, as its leader sees it. */
export interface MemberDetail {
  /** The member's id. */
  readonly id: number
  /** The member's name. */
  readonly name: string
  /** Where peers reach it. */
  readonly address: string
  /** Where clients reach it; empty when unknown. */
  readonly clientAddress: string
  /** Whether it votes and holds data. */
  readonly role: MembershipRole
  /** Whether it is joining or leaving. */
  readonly stage: MembershipStage
  /** The member that this one replaces. */
  readonly replaces: number | null
  /** Completed catch-up rounds; 0 unless the member is joining. */
  readonly rounds: number
  /** The number of log entries that the member is not known to have on disk. */
  readonly lag: number
  /** The leader has heard from it within two election timeouts, and its disk is not stalled. */
  readonly healthy: boolean
  /** Present while the member runs, but its disk makes no progress. */
  readonly stalled?: true
  /** The milliseconds since the leader last heard from the member. */
  readonly heardMsAgo: number
  /** The replication mode: `probe` finds the index where the logs match, and `snapshot` sends the whole state. */
  readonly sending: 'self' | 'probe' | 'replicate' | 'snapshot'
}

/** The cluster's members, as the leader sees them. */
export interface MembersView {
  /** The cluster's id. */
  readonly clusterId: number
  /** The id of the leader, which gave this view. */
  readonly leaderId: number
  /** The leader's Raft term. */
  readonly term: number
  /** The highest committed log index. */
  readonly commitIndex: number
  /** Every member, including the leader. */
  readonly members: readonly MemberDetail[]
}

/** An alarm, and the member that it is about. */
export interface AlarmDetail extends RaisedAlarm {
  /** An operator raised it and can clear it. Other alarms last as long as their cause. */
  readonly byHand: boolean
}

/** The cluster's alarms. */
export interface AlarmsView {
  /** The active alarms. */
  readonly alarms: readonly AlarmDetail[]
  /** The alarms that this request cleared. */
  readonly cleared: readonly AlarmDetail[]
}

export type AdminAnswer =
  | { readonly type: 'members'; readonly view: MembersView }
  | { readonly type: 'changed'; readonly index: number; readonly ids: readonly number[] }
  | { readonly type: 'transferred'; readonly leaderId: number }
  | { readonly type: 'stateHashes'; readonly memberId: number; readonly marks: readonly HashMark[] }
  | ({ readonly type: 'alarms' } & AlarmsView)

const REQUESTS = { members: 1, change: 2, transfer: 3, stateHashes: 4, alarms: 5 } as const
const CHANGES = { add: 1, promote: 2, demote: 3, remove: 4, replace: 5, update: 6 } as const
const ANSWERS = { members: 1, changed: 2, transferred: 3, stateHashes: 4, alarms: 5 } as const
/** The wire number is the position, so only append to these lists. */
const ROLES = everyOf<MembershipRole>()(['voter', 'learner', 'witness'])
const STAGES = everyOf<MembershipStage>()(['settled', 'joining', 'leaving'])
const SENDING = everyOf<MemberDetail['sending']>()(['self', 'probe', 'replicate', 'snapshot'])
const SMALLEST_CHANGE_BYTES = 2
const SMALLEST_ROW_BYTES = 12
const SMALLEST_MARK_BYTES = 2
const SMALLEST_ALARM_BYTES = 10

export function writeAdminRequest(writer: ByteWriter, request: AdminRequest): void {
  writer.u8(REQUESTS[request.type])
  switch (request.type) {
    case 'members':
    case 'stateHashes':
      return
    case 'transfer':
      return writer.varint(request.target ?? 0)
    case 'alarms':
      return writer.boolean(request.disarm)
    case 'change':
      writer.boolean(request.force)
      writer.varint(request.changes.length)
      for (const change of request.changes) writeChange(writer, change)
  }
}

export function readAdminRequest(reader: ByteReader): AdminRequest {
  const type = reader.u8('admin type') as CodeIn<typeof REQUESTS>
  switch (type) {
    case REQUESTS.members:
      return { type: 'members' }
    case REQUESTS.stateHashes:
      return { type: 'stateHashes' }
    case REQUESTS.alarms:
      return { type: 'alarms', disarm: reader.boolean('disarm') }
    case REQUESTS.transfer: {
      const target = reader.varint('target')
      return { type: 'transfer', target: target === 0 ? null : target }
    }
    case REQUESTS.change: {
      const force = reader.boolean('force')
      const changes: MembershipChange[] = []
      for (let left = reader.count('changes', SMALLEST_CHANGE_BYTES); left > 0; left--) changes.push(readChange(reader))
      return { type: 'change', changes, force }
    }
    default:
      return reader.fail('admin type', `${type satisfies never} is unknown`)
  }
}

function writeChange(writer: ByteWriter, change: MembershipChange): void {
  writer.u8(CHANGES[change.type])
  if ('id' in change) writer.varint(change.id)
  if ('member' in change) writeMember(writer, change.member)
  if (change.type !== 'add') return
  writer.boolean(change.promote)
  writer.boolean(change.witness)
}

function readChange(reader: ByteReader): MembershipChange {
  const type = reader.u8('change type') as CodeIn<typeof CHANGES>
  switch (type) {
    case CHANGES.add:
      return { type: 'add', member: readMember(reader), promote: reader.boolean('promote'), witness: reader.boolean('witness') }
    case CHANGES.promote:
      return { type: 'promote', id: asMemberId(reader.varint('id')) }
    case CHANGES.demote:
      return { type: 'demote', id: asMemberId(reader.varint('id')) }
    case CHANGES.remove:
      return { type: 'remove', id: asMemberId(reader.varint('id')) }
    case CHANGES.replace:
      return { type: 'replace', id: asMemberId(reader.varint('id')), member: readMember(reader) }
    case CHANGES.update:
      return { type: 'update', member: readMember(reader) }
    default:
      return reader.fail('change type', `${type satisfies never} is unknown`)
  }
}

type Described = Pick<MemberDetail, 'id' | 'name' | 'address' | 'clientAddress'>

function writeMember(writer: ByteWriter, member: Described): void {
  writer.varint(member.id)
  for (const text of [member.name, member.address, member.clientAddress]) writer.string(text)
}

function readMember(reader: ByteReader): Member {
  return {
    id: asMemberId(reader.varint('member id')),
    name: reader.string('member name'),
    address: reader.string('member address'),
    clientAddress: reader.string('member clientAddress'),
  }
}

export function writeAdminAnswer(writer: ByteWriter, answer: AdminAnswer): void {
  writer.u8(ANSWERS[answer.type])
  if (answer.type === 'transferred') return writer.varint(answer.leaderId)
  if (answer.type === 'members') return writeView(writer, answer.view)
  if (answer.type === 'stateHashes') return writeMarks(writer, answer.memberId, answer.marks)
  if (answer.type === 'alarms') {
    writeAlarms(writer, answer.alarms)
    return writeAlarms(writer, answer.cleared)
  }
  writer.varint(answer.index)
  writer.varint(answer.ids.length)
  for (const id of answer.ids) writer.varint(id)
}

export function readAdminAnswer(reader: ByteReader): AdminAnswer {
  const type = reader.u8('admin type') as CodeIn<typeof ANSWERS>
  switch (type) {
    case ANSWERS.members:
      return { type: 'members', view: readView(reader) }
    case ANSWERS.transferred:
      return { type: 'transferred', leaderId: reader.varint('leaderId') }
    case ANSWERS.stateHashes: {
      const memberId = reader.varint('memberId')
      const marks: HashMark[] = []
      for (let left = reader.count('marks', SMALLEST_MARK_BYTES); left > 0; left--)
        marks.push({ index: reader.varint('index'), hash: reader.string('hash') })
      return { type: 'stateHashes', memberId, marks }
    }
    case ANSWERS.alarms:
      return { type: 'alarms', alarms: readAlarms(reader), cleared: readAlarms(reader) }
    case ANSWERS.changed: {
      const index = reader.varint('index')
      const ids: number[] = []
      for (let left = reader.count('ids'); left > 0; left--) ids.push(reader.varint('id'))
      return { type: 'changed', index, ids }
    }
    default:
      return reader.fail('admin type', `${type satisfies never} is unknown`)
  }
}

function writeMarks(writer: ByteWriter, memberId: number, marks: readonly HashMark[]): void {
  writer.varint(memberId)
  writer.varint(marks.length)
  for (const { index, hash } of marks) {
    writer.varint(index)
    writer.string(hash)
  }
}

function writeAlarms(writer: ByteWriter, alarms: readonly AlarmDetail[]): void {
  writer.varint(alarms.length)
  for (const alarm of alarms) {
    writeAlarm(writer, alarm)
    writer.boolean(alarm.byHand)
  }
}

/** Reads a list of alarms, with their member ids as unsigned numbers. */
function readAlarms(reader: ByteReader): AlarmDetail[] {
  const alarms: AlarmDetail[] = []
  for (let left = reader.count('alarms', SMALLEST_ALARM_BYTES); left > 0; left--) {
    const { kind, member } = readAlarm(reader)
    alarms.push({ kind, member: BigInt.asUintN(64, member), byHand: reader.boolean('byHand') })
  }
  return alarms
}

function writeView(writer: ByteWriter, view: MembersView): void {
  for (const field of ['clusterId', 'leaderId', 'term', 'commitIndex'] as const) writer.varint(view[field])
  writer.varint(view.members.length)
  for (const member of view.members) {
    writeMember(writer, member)
    writeMembershipRole(writer, member.role)
    writer.u8(STAGES.indexOf(member.stage))
    writer.varint(member.replaces ?? 0)
    writer.varint(member.rounds)
    writer.varint(member.lag)
    writer.boolean(member.healthy)
    writer.varint(member.heardMsAgo)
    writer.u8(SENDING.indexOf(member.stalled && member.sending === 'probe' ? 'replicate' : member.sending))
  }
}

function readView(reader: ByteReader): MembersView {
  const clusterId = reader.varint('clusterId')
  const leaderId = reader.varint('leaderId')
  const term = reader.varint('term')
  const commitIndex = reader.varint('commitIndex')
  const members: MemberDetail[] = []
  for (let left = reader.count('members', SMALLEST_ROW_BYTES); left > 0; left--) members.push(readRow(reader))
  return { clusterId, leaderId, term, commitIndex, members }
}

export const writeMembershipRole = (writer: ByteWriter, role: MembershipRole): void => writer.u8(ROLES.indexOf(role))

export const readMembershipRole = (reader: ByteReader): MembershipRole => ROLES[reader.u8('role')] ?? reader.fail('role', 'unknown')

function readRow(reader: ByteReader): MemberDetail {
  const member = readMember(reader)
  const role = readMembershipRole(reader)
  const stage = STAGES[reader.u8('stage')] ?? reader.fail('stage', 'unknown')
  const replaces = reader.varint('replaces')
  const row: MemberDetail = {
    ...member,
    role,
    stage,
    replaces: replaces === 0 ? null : replaces,
    rounds: reader.varint('rounds'),
    lag: reader.varint('lag'),
    healthy: reader.boolean('healthy'),
    heardMsAgo: reader.varint('heardMsAgo'),
    sending: SENDING[reader.u8('sending')] ?? reader.fail('sending', 'unknown'),
  }
  return !row.healthy && row.heardMsAgo === 0 && row.sending !== 'probe' ? { ...row, stalled: true } : row
}
