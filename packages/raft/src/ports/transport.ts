import type { BalsaError } from '@balsa/util/internal'
import type { Member, MemberId } from '../base/types.js'

/**
 * Which queue a message travels in. Each has a connection (or a queue) of its own, so that heart-beats and votes never wait
 * behind bulk appends, and appends never behind a snapshot or a large peer call.
 */
export type Lane = 'control' | 'append' | 'snapshot'
export const LANES: readonly Lane[] = ['control', 'append', 'snapshot']

/** Both ends are included. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

export interface TransportHandlers {
  /** One whole message of a peer, in the order in which its lane delivered it. The bytes belong to the receiver. */
  onMessage(from: MemberId, message: Uint8Array): void
  /**
   * The first connection to or from the peer came up, or the last one went down. A hint: consensus may act sooner on it, and never relies
   * on it.
   */
  onPeerState?(peer: MemberId, up: boolean): void
  /** The cluster will not have this member any more, for the reason given: REMOVED, DISK_REPLACED (fatal). */
  onExpelled?(error: BalsaError): void
}

/**
 * Bytes to a peer. Lossy by contract: a message may be dropped, duplicated, delayed or reordered, but is never altered. Nothing here throws
 * for a peer that cannot be reached.
 */
export interface Transport {
  start(handlers: TransportHandlers): Promise<void>
  /**
   * Tells who the peers are and where. May be called again at any time; who is no peer any more is disconnected. `removed` were members
   * once and never will be again: they are told so. A member that is in neither list may call, and is then answered where it says that
   * it is: whoever lags behind in the log does not know the members that it must listen to (thesis, section 4.1).
   */
  setPeers(members: readonly Member[], removed?: readonly MemberId[]): void
  /**
   * Queues one message. Dropped when the peer is unknown, its queue is full, or it does not support cluster `version` (default 1). The
   * bytes must not change afterwards.
   *
   * `isResponse` marks the response to a heartbeat. A transport may ignore that, or return the message on the connection that brought the
   * heartbeat. It may then arrive out of order within its lane.
   */
  send(to: MemberId, lane: Lane, message: Uint8Array, version?: number, isResponse?: boolean): void
  /**
   * Sets the cluster versions of this member: it announces `max`, and disconnects and refuses peers that announce less than `min`. Called
   * before `setPeers` and `start`, and again whenever `min` rises.
   */
  setVersions?(range: VersionRange): void
  /**
   * The highest cluster version that the peer announced on a live connection; null when there is none. Without this method the replica
   * assumes that its peers run its own release.
   */
  peerVersion?(peer: MemberId): number | null
  /**
   * What was queued leaves now, if the implementation gathers what is sent in one turn: the caller has something to do that may take a
   * while.
   */
  flush?(): void
  close(): Promise<void>
}
