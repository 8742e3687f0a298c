/** The errors with which a cluster refuses a member. No hint advises deleting a directory: it may hold the only copy of a write. */
import { BalsaError, DAMAGE_HINT } from '@balsa/util/internal'
import { formatId, type MemberId } from '../base/types.js'
import { isDamage } from '../repair/files.js'
import type { StateKind } from './directory-kind.js'

export interface Subject {
  readonly kind: StateKind
  readonly name: string
  readonly id: MemberId
  readonly directory: string
}

/** Why a member cannot reach its peers, and what to do about it. */
export interface Obstacle {
  readonly reason: string
  readonly hint: string
}

function replaceCall({ kind, name }: Pick<Subject, 'kind' | 'name'>): string {
  if (kind === 'host') return 'set replaceLostDisk'
  const call = `replaceMember(${JSON.stringify(name)}) on another instance`
  return kind === 'store' ? `balsactl member replace ${name} (with openStore: ${call})` : call
}

/** What a host does about a list of groups that is missing or damaged. */
export const recoverHostsAdvice = (directory: string): string =>
  `Keep ${directory}: it holds the groups. If a majority of the hosts runs, start this one with replaceLostDisk and an empty directory. ` +
  'Otherwise stop all hosts, and run balsactl recover with a --data-dir for each, which rebuilds the list.'

/** Replaces the usual advice for damaged data, whose `balsactl` commands work only for a store. Returns the same error. */
export function withDamageAdvice<Thrown>(subject: Omit<Subject, 'id'>, error: Thrown): Thrown {
  if (subject.kind === 'store' || !(error instanceof BalsaError) || error.hint === undefined) return error
  if (subject.kind === 'host' && isDamage(error)) return Object.assign(error, { hint: recoverHostsAdvice(subject.directory) })
  const advice =
    `Move ${subject.directory}${subject.kind === 'replica' ? ' and any files of the state machine' : ''} away, and keep the data. ` +
    `Then start the member with replaceLostDisk, or after ${replaceCall(subject)}. If there is no other member, restore a backup. ` +
    'Do not put back an older copy: it lacks votes and acknowledged writes.'
  return Object.assign(error, {
    hint: error.hint.replace(DAMAGE_HINT, () => advice).replace('balsactl member replace.', () => `${replaceCall(subject)}.`),
  })
}

export function removed({ kind, name, id }: Subject, cause?: BalsaError): BalsaError {
  const call = kind === 'host' ? 'addHost on another host' : 'addMember on another instance'
  const add = kind === 'store' ? 'balsactl member add (with openStore: addMember)' : call
  const hint =
    `To use this machine again: ${add}, then start it on a new data directory. ` +
    'If replaceLostDisk has replaced it, as after a start without its volume, a new data directory is enough.'
  return new BalsaError('REMOVED', `member ${name} (${formatId(id)}) was removed from the cluster`, { cause, hint })
}

/** Builds the DISK_REPLACED error. `hasEntries` means that the refused directory has log entries, and so belongs to a second history. */
export function diskReplaced(subject: Subject, hasEntries: boolean, cause?: BalsaError): BalsaError {
  const { name, id, directory } = subject
  const known = `the other members know ${name} (${formatId(id)}) with another data directory than ${directory}`
  if (!hasEntries) {
    const option = subject.kind === 'store' ? '--replace-lost-disk or replaceLostDisk' : 'replaceLostDisk'
    return new BalsaError('DISK_REPLACED', `${known}: this one lacks its votes and acknowledged writes`, {
      cause,
      hint:
        `Start it with its former data directory. If that is lost: ${replaceCall(subject)}, then start it again. ` +
        (subject.kind === 'host' ? '' : `With ${option}, a member does that by itself. `) +
        'If a majority has lost its data, keep the remaining directories and run balsactl recover.',
    })
  }
  return new BalsaError('DISK_REPLACED', `${known}, and this one has log entries of its own: there may be two histories`, {
    cause,
    hint:
      'Keep all data directories: each may hold the only copy of some writes. ' +
      'Stop all members, and run balsactl recover on a directory of the history to continue. ' +
      `If a majority still serves that history: ${replaceCall(subject)}, and give this member a new directory. ` +
      'If the other members are left from a deleted cluster, stop them and start this member again; a new cluster token keeps them apart.',
  })
}

/** Thrown if this member bootstrapped a cluster that never held an election, but the cluster at `peer` lists it as a member. */
export class InvitedError extends BalsaError {
  /** Whether the peer's cluster lists this member under its current id. */
  readonly keepsId: boolean

  constructor({ name, directory }: Subject, peer: string, keepsId: boolean) {
    super('IDENTITY_MISMATCH', `${directory} was created for a new cluster, but the cluster of ${peer} waits for ${name} to join`, {
      hint: 'Start this member again: it has no data yet, and will join that cluster.',
    })
    this.keepsId = keepsId
  }
}

export function directoryGone(subject: Subject): BalsaError {
  const hint = `If it was moved, start the member with the new path. If it is lost: ${replaceCall(subject)}, or restore a backup.`
  return new BalsaError('DATA_DIRECTORY', `${subject.directory} was removed, emptied or moved while the member ran`, { hint })
}
