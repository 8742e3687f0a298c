import type { Member, MemberId } from '../../base/types.js'
import { isQuorum } from '../../core/quorum.js'
import type { Transport } from '../../ports/transport.js'
import type { ConsensusCore } from '../consensus-core.js'

/** The key of the replica's method for `PeerList.introduce`. It is a symbol so that the method stays out of the public API. */
export const INTRODUCE: unique symbol = Symbol('introduce')
/** The key of the replica's getter for `PeerList.connected`. */
export const CONNECTED: unique symbol = Symbol('connected')

/**
 * Gives the transport the members of both the active and the committed configuration. A change that may never commit must not disconnect
 * this member from a leader that the change removes.
 */
export class PeerList {
  /** The peers that the transport has reported as up. */
  readonly connected: Set<MemberId> = new Set()
  /** The peers that it has reported as down. Not every transport reports either. */
  readonly #lost = new Set<MemberId>()
  readonly #core: ConsensusCore
  readonly #transport: Transport
  /** Whether an uncommitted change removes members, so that the list must be updated when it commits. */
  #hasUncommittedChange = false
  #introduced: readonly Member[] = []

  constructor(core: ConsensusCore, transport: Transport) {
    this.#core = core
    this.#transport = transport
  }

  /** Whether so many connections have ended that the rest of the voters are no quorum. */
  get hasLostQuorum(): boolean {
    return !isQuorum(this.#core.configuration, (id) => !this.#lost.has(id))
  }

  setState(id: MemberId, up: boolean): void {
    const [from, to] = up ? [this.#lost, this.connected] : [this.connected, this.#lost]
    from.delete(id)
    to.add(id)
  }

  /** Also connects to these members, which the log may not list yet. */
  introduce(members: readonly Member[]): void {
    this.#introduced = members
    this.update()
  }

  update(): void {
    const core = this.#core
    const { members } = core.configuration
    const committed = core.configurationAt(core.commitIndex)
    const leaving = committed.members.filter(({ id }) => members.every((member) => member.id !== id))
    this.#hasUncommittedChange = leaving.length > 0 || committed.removed.length !== core.configuration.removed.length
    const logged = [...members, ...leaving]
    const unlogged = this.#introduced.filter(({ id }) => !committed.removed.includes(id) && logged.every((member) => member.id !== id))
    // Report only committed removals, because a member stops permanently when it learns of its removal.
    this.#transport.setPeers([...logged, ...unlogged], committed.removed)
  }

  commitAdvanced(): void {
    if (this.#hasUncommittedChange) this.update()
  }
}
