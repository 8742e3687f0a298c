/**
 * The file `other-cluster`: JSON { clusterId, peers: [{ name, address }] }. A member writes it when it stops because these peers run
 * another cluster (rivals.ts). While its member list names them, it serves again only once each has reported that it left that cluster.
 * A restart during a partition therefore does not bring the second cluster back.
 */
import { BalsaError } from '@balsa/util/internal'
import { readFile, replaceFile } from '../log/replace-file.js'
import type { StoreOptions } from '../log/survey.js'
import type { Identity } from '../base/types.js'
import { describePeer, type PeerState } from './cluster-view.js'
import type { ListedPeer, MemberPorts } from './options.js'
import { isOtherSingleNode } from './rivals.js'

const NAME = 'other-cluster'

interface RivalRecord {
  readonly clusterId: number
  readonly peers: readonly ListedPeer[]
}

export function rivalError(directory: string, peers: readonly ListedPeer[], verb: 'runs' | 'ran' = 'runs'): BalsaError {
  const message = `the member in ${directory} must not serve: another cluster ${verb} at ${peers.map(describePeer).join(', ')}`
  const hint =
    'Only one instance can bring data. Stop all, choose the side whose data to continue, move the directories of the other side aside and ' +
    `keep them, and start all members together. If the other cluster is gone for good, remove ${directory}/${NAME}.`
  return new BalsaError('IDENTITY_MISMATCH', message, { hint })
}

/** Writes the `other-cluster` file. Only logs a failure, because the member stops anyway. */
export async function recordRivals({ fileSystem, directory, identity, logger }: MemberPorts, peers: readonly ListedPeer[]): Promise<void> {
  const record: RivalRecord = { clusterId: identity.clusterId, peers: peers.map(({ name, address }) => ({ name, address })) }
  await replaceFile(fileSystem, directory, NAME, new TextEncoder().encode(`${JSON.stringify(record)}\n`)).catch((error: unknown) =>
    logger.error({ error: String(error) }, 'cannot record the other cluster; do not restart this member while that cluster exists'),
  )
}

/** Returns the peers in `listed` that were recorded as being in another cluster, or all of them if the file is corrupt. */
export async function recordedRivals(
  { fileSystem, directory }: StoreOptions,
  { clusterId }: Identity,
  listed: readonly ListedPeer[],
): Promise<readonly ListedPeer[]> {
  const path = `${directory}/${NAME}`
  if (listed.length === 0 || !(await fileSystem.exists(path))) return []
  const text = new TextDecoder().decode(await readFile(fileSystem, path))
  try {
    const record = JSON.parse(text) as RivalRecord
    const peers = listed.filter(({ name, address }) => record.peers.some((peer) => peer.name === name && peer.address === address))
    // Ignore a record from before a recovery, which gives the directory a new cluster id.
    return record.clusterId === clusterId ? peers : []
  } catch {
    return listed
  }
}

export async function forgetRivals({ fileSystem, directory }: StoreOptions): Promise<void> {
  await fileSystem.remove(`${directory}/${NAME}`)
  await fileSystem.syncDirectory(directory)
}

/** Whether a response proves that the peer holds no data of another cluster. */
export function hasLeftRival(identity: Identity, name: string, state: PeerState): boolean {
  if (state.type === 'starting') return state.hasData === false
  if (state.type !== 'running') return state.type === 'undecided'
  return !state.established || (state.clusterId === identity.clusterId && !isOtherSingleNode(identity, name, state))
}
