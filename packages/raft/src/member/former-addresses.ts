/**
 * Keeps a copy of a member's directory away from the cluster that it was copied from.
 *
 * A member that is at a new address, and is given no current peer, dials no address in its log. Its options then share no address with the
 * log, so either the directory is a copy or all members have moved. It still talks to any member that dials it.
 *
 * The members then update their entries one by one, so the log stops showing this before it is rid of the former addresses. They are
 * therefore recorded in the file `former-addresses`, one `<member id> <address>` per line, until the options name one of them again. An
 * empty member, which is about to receive that log, takes them from its peers.
 */
import { invariant, messageOf } from '@balsa/util/internal'
import type { Member } from '../base/types.js'
import { readFile, replaceFile } from '../log/replace-file.js'
import type { Obstacle } from './advice.js'
import { describePeer, entryOf } from './cluster-view.js'
import type { Discovery, ListedPeer, MemberPorts } from './options.js'

const NAME = 'former-addresses'
const HINT =
  'This is right for a copy, or if all members move at once. To move a member of a running cluster, list at least one other member at its ' +
  'current address: change one entry with each restart. Or run balsactl member update, so that the others dial this member.'

export interface FormerAddressPorts extends Pick<MemberPorts, 'directory' | 'fileSystem' | 'logger' | 'identity'> {
  /** Every peer address that the options give, this member's included. Null if they do not say at which address this member is. */
  readonly given: readonly string[] | null
  /** The other members in the options. */
  readonly listed: readonly ListedPeer[]
  readonly sameAddress: (a: string, b: string) => boolean
  readonly discovery?: Pick<Discovery, 'peers' | 'probe' | 'views'> | undefined
}

export interface FormerAddresses {
  /** The entries (see `entryOf`) that must not be dialed. */
  readonly entries: ReadonlySet<string>
  /** Set if this member dials no address in its log, which explains a missing quorum. */
  readonly obstacle: Obstacle | null
  /** Brings the file up to date. A failure, as on a full disk, is logged, and the next call tries again. */
  readonly save: () => Promise<void>
}

/** `logged` are the members in the log at startup. @throws IO_ERROR */
export async function formerAddresses(ports: FormerAddressPorts, logged: readonly Member[]): Promise<FormerAddresses> {
  const { directory, fileSystem, identity, given, sameAddress } = ports
  const path = `${directory}/${NAME}`
  const saved = (await fileSystem.exists(path)) ? new TextDecoder().decode(await readFile(fileSystem, path)) : ''
  const recorded = [...saved.split('\n').filter(Boolean), ...(logged.length === 0 ? await recordedByPeers(ports) : [])]
  const isGiven = (entry: string): boolean => given?.some((address) => sameAddress(address, entry.slice(entry.indexOf(' ') + 1))) === true
  const peers = logged.filter(({ id }) => id !== identity.memberId)
  const isMemberWithPeers = peers.length > 0 && peers.length < logged.length
  const isElsewhere = given !== null && isMemberWithPeers && !logged.map(entryOf).some(isGiven)
  const entries = new Set([...(recorded.some(isGiven) ? [] : recorded), ...(isElsewhere ? logged.map(entryOf) : [])])
  invariant(![...entries].some(isGiven), 'a member may dial every address that it is given')
  const obstacle = isElsewhere ? obstacleOf(ports, peers) : null
  if (obstacle !== null) ports.logger.error({ hint: obstacle.hint }, obstacle.reason)
  return { entries, obstacle, save: saverOf(ports, saved, [...entries].join('\n')) }
}

function obstacleOf({ listed }: FormerAddressPorts, logged: readonly Member[]): Obstacle {
  const names = (peers: readonly ListedPeer[]): string => peers.map(describePeer).join(', ')
  const dialed = listed.length === 0 ? 'nobody' : `only ${names(listed)}`
  return {
    reason: `this member is at a new address and is given no current peer, so it dials ${dialed}, and not ${names(logged)} from its log`,
    hint: HINT,
  }
}

function saverOf({ directory, fileSystem, logger }: FormerAddressPorts, saved: string, text: string): FormerAddresses['save'] {
  const path = `${directory}/${NAME}`
  let isSaved = text === saved
  const write = async (): Promise<void> => {
    if (isSaved) return
    try {
      await (text === '' ? fileSystem.remove(path) : replaceFile(fileSystem, directory, NAME, new TextEncoder().encode(text)))
      isSaved = true
    } catch (error) {
      logger.error({ error: messageOf(error) }, `cannot update ${path}: after a restart this member may dial the addresses in its log`)
    }
  }
  let writing = Promise.resolve()
  return () => (writing = writing.then(write))
}

async function recordedByPeers({ discovery, identity }: FormerAddressPorts): Promise<string[]> {
  await Promise.all(discovery?.peers.map(({ address }) => discovery.probe(address)) ?? [])
  return [...(discovery?.views?.values() ?? [])].flatMap((view) => (view.clusterId === identity.clusterId ? (view.former ?? []) : []))
}
