import type { Transport } from '../ports/transport.js'
import type { ConsensusCore } from './consensus-core.js'

/**
 * Gives the transport the members of both the active and the committed configuration. A change that may never commit must not disconnect
 * this member from a leader that the change removes.
 */
export class PeerList {
  readonly #core: ConsensusCore
  readonly #transport: Transport
  /** The transport still knows members that an uncommitted change leaves out. */
  #hasUncommittedChange = false

  constructor(core: ConsensusCore, transport: Transport) {
    this.#core = core
    this.#transport = transport
  }

  update(): void {
    const core = this.#core
    const { members } = core.configuration
    const committed = core.configurationAt(core.commitIndex)
    const leaving = committed.members.filter(({ id }) => members.every((member) => member.id !== id))
    this.#hasUncommittedChange = leaving.length > 0 || committed.removed.length !== core.configuration.removed.length
    // A member stops for good when it learns of its removal, so report only committed removals.
    this.#transport.setPeers([...members, ...leaving], committed.removed)
  }

  commitAdvanced(): void {
    if (this.#hasUncommittedChange) this.update()
  }
}
