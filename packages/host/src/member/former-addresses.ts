/**
 * Keeps a copy of a member's directory away from the cluster that it was copied from.
 *
 * If the configured member list shares no address with the log, either all members have moved or the directory is a copy. In both cases
 * the log's addresses must not be dialed. The members then update their entries one by one, so the log stops showing this before it is rid
 * of them. They are therefore recorded in the file `former-addresses`, one `<member id> <address>` per line.
 */
import { closeSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Identity, type Member, messageOf } from '@balsa/raft'
import { codeOf, type MemberPorts } from '@balsa/raft/internal'
import { fileError } from '../fs/node-file-system.js'
import { sameAddress } from '../net/same-address.js'
import { isRestricted } from '../runtime/permissions.js'

export interface MemberList {
  readonly members: readonly Member[]
  /** Every peer address in the options, this member's included. */
  readonly addresses: readonly string[]
  /** The id of the cluster that this list bootstraps. */
  readonly clusterId: number
}

export interface FormerAddresses {
  /** The entries (see `entryOf`) that must not be dialed. */
  readonly entries: ReadonlySet<string>
  /** Brings the file up to date. A failure, as on a full disk, is logged, and the next call tries again. */
  readonly save: () => void
}

export const entryOf = ({ id, address }: Pick<Member, 'id' | 'address'>): string => `${id} ${address}`

/** `logged` are the members in the log at startup. @throws IO_ERROR */
export function formerAddresses(
  { directory, logger }: Pick<MemberPorts, 'directory' | 'logger'>,
  identity: Identity,
  list: MemberList | undefined,
  logged: readonly Member[],
): FormerAddresses {
  const path = join(directory, 'former-addresses')
  const recorded = readEntries(path)
  if (list === undefined) return { entries: new Set(recorded), save: () => undefined }
  // The list that bootstrapped this cluster is at worst outdated.
  const fitsList = (entries: readonly string[]): boolean =>
    list.clusterId === identity.clusterId ||
    entries.some((entry) => list.addresses.some((address) => sameAddress(address, entry.slice(entry.indexOf(' ') + 1))))
  const isElsewhere = logged.length > 1 && logged.some(({ id }) => id === identity.memberId) && !fitsList(logged.map(entryOf))
  // A list that names a recorded address has been corrected.
  const former = new Set([...(fitsList(recorded) ? [] : recorded), ...(isElsewhere ? logged.map(entryOf) : [])])
  if (isElsewhere) {
    const hint = 'This is right for a copy, or if all members have moved. Otherwise add a current member to the list.'
    logger.error(
      { logged: logged.map(({ address }) => address), hint },
      'the member list shares no address with the log: dialing only the list',
    )
  }
  const text = [...former].join('\n')
  let isSaved = text === recorded.join('\n')
  const save = (): void => {
    if (isSaved) return
    try {
      if (text === '') rmSync(path, { force: true })
      else replaceFile(path, text)
      isSaved = true
    } catch (error) {
      logger.error({ error: messageOf(error) }, `cannot update ${path}: after a restart this member may dial the addresses in its log`)
    }
  }
  return { entries: former, save }
}

function replaceFile(path: string, text: string): void {
  // Node's permission model allows no blocking fsync.
  const flush = !isRestricted()
  writeFileSync(`${path}.tmp`, text, { mode: 0o600, flush })
  renameSync(`${path}.tmp`, path)
  if (!flush || process.platform === 'win32') return
  const descriptor = openSync(dirname(path), 'r')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

function readEntries(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').split('\n').filter(Boolean)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return []
    throw fileError('read', path, error)
  }
}
