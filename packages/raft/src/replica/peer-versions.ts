import { hasRule } from '../version-rules.js'
import type { Message } from '../core/messages.js'
import { BalsaError } from '../errors.js'
import type { Transport, VersionRange } from '../ports/transport.js'
import type { MemberId } from '../types.js'
import { PEER_PROTOCOL } from '../wire/handshake.js'
import type { ConsensusCore } from './consensus-core.js'

/** The cluster versions that this member accepts, and those that its peers have announced. */
export class PeerVersions {
  readonly #core: ConsensusCore
  readonly #transport: Transport
  #range: VersionRange

  constructor(core: ConsensusCore, transport: Transport, range: VersionRange) {
    this.#core = core
    this.#transport = transport
    this.#range = range
    transport.setVersions?.(range)
  }

  of(id: MemberId): number | null {
    return id === this.#core.id ? this.#range.max : (this.#transport.peerVersion?.(id) ?? null)
  }

  /**
   * The highest version that every member supports, or null. A connection can outlive the process behind it, so a leader also discards
   * the announcement of a peer that it has not heard since `heardSinceMs`: that peer may have been rolled back.
   */
  supportedByAll(heardSinceMs: number): number | null {
    const core = this.#core
    if (core.configuration.members.length === 0 || core.peers().some((peer) => peer.lastContactMs < heardSinceMs)) return null
    let lowest = this.#range.max
    // A member whose removal is not committed may yet stay.
    for (const { id } of [...core.configuration.members, ...core.configurationAt(core.commitIndex).members]) {
      const version = this.of(id)
      if (version === null) return null
      lowest = Math.min(lowest, version)
    }
    return lowest
  }

  raiseMinimum(min: number): void {
    const { max } = this.#range
    if (!Number.isInteger(min)) throw new BalsaError('INVALID', `a cluster version must be an integer, not ${min}`)
    if (min > max) throw versionTooHigh(min, max)
    if (min <= this.#range.min) return
    this.#range = { min, max }
    this.#transport.setVersions?.(this.#range)
  }
}

/** The version to assume when sending. Peers behind a transport without announcements are taken to run this release. */
export const assumedVersion = (transport: Transport, peer: MemberId): number | null =>
  transport.peerVersion === undefined ? PEER_PROTOCOL.max : transport.peerVersion(peer)

/** Leaves out what cluster version 1 cannot express, if either side is limited to it. */
export function forPeer(message: Message, transport: Transport, ownVersion: number): Message {
  if (message.type !== 'heartbeatResponse' || message.diskFull !== true) return message
  const version = Math.min(ownVersion, assumedVersion(transport, message.to) ?? 1)
  return hasRule(version, 'diskFullReports') ? message : { ...message, diskFull: false }
}

export const versionTooHigh = (version: number, max: number): BalsaError =>
  new BalsaError('VERSION_MISMATCH', `the cluster is at version ${version}, but this member supports at most version ${max}`, {
    hint: 'Upgrade this member, or raise its maximum cluster version.',
  })
