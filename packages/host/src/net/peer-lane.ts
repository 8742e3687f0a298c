import type { Socket } from 'node:net'
import type { Lane, MemberId, Timer } from '@balsa/raft'
import type { PeerContext } from './peer-context.js'
import { type LinkHandlers, PeerLink } from './peer-link.js'

/** How long a requested connection may be in use before that is reported. The lane's own dial may only have been slower. */
const REPORT_AFTER_MS = 3000

interface LaneHandlers extends LinkHandlers {
  /** The peer keeps a connection open, but does not respond at its address. Called once for each such connection of the control lane. */
  onUnverified(): void
}

/**
 * Chooses the link that carries one lane's messages to a peer. A connection that the peer has opened on request may come from a copy of
 * that peer. So while it is in use, a second link keeps dialing the peer's address, and takes over as soon as the peer responds there.
 * The first link still delivers what it was given, so later messages may overtake those.
 */
export class PeerLane {
  readonly #context: PeerContext
  readonly #peer: MemberId
  readonly #lane: Lane
  readonly #handlers: LaneHandlers
  #addresses: readonly string[]
  #dialing: PeerLink
  /** The link whose connection the peer has opened, while that is open. */
  #requested: PeerLink | null = null
  /** The former `#requested`, while it delivers its last messages. */
  #finishing: PeerLink | null = null
  #reportTimer: Timer | null = null
  /** Snapshots and large calls are rare, so their lane normally connects only when a message is queued. */
  #isEager: boolean

  constructor(context: PeerContext, peer: MemberId, addresses: readonly string[], lane: Lane, handlers: LaneHandlers) {
    this.#context = context
    this.#peer = peer
    this.#addresses = addresses
    this.#lane = lane
    this.#handlers = handlers
    this.#isEager = lane !== 'snapshot'
    this.#dialing = this.#createLink()
  }

  /** The link on which to send. */
  get link(): Pick<PeerLink, 'connecting' | 'enforceVersion' | 'flush' | 'mayBeBypassed' | 'send' | 'version'> {
    return this.#requested ?? this.#dialing
  }

  setAddresses(addresses: readonly string[]): void {
    this.#addresses = addresses
    this.#dialing.setAddresses(addresses)
  }

  wake(): void {
    this.#dialing.wake()
  }

  /** Connects now and after each failure. A failed dial drops the queued messages, so a lane whose dials fail must not wait for one. */
  keepConnected(): void {
    this.#isEager = true
    this.#dialing.wake()
  }

  /** Takes a connection that the peer has opened on request, or closes it if the lane has one. */
  adopt(socket: Socket): void {
    if (this.#requested === null) this.#dialing.adopt(socket)
    else socket.destroy()
  }

  close(): void {
    this.#dialing.close()
    this.#requested?.close()
    this.#finishing?.close()
  }

  #createLink(): PeerLink {
    const isEager = (): boolean => this.#isEager || this.#requested !== null
    const link: PeerLink = new PeerLink(this.#context, this.#peer, this.#addresses, this.#lane, {
      ...this.#handlers,
      isEager,
      onUp: (up) => (up ? this.#onOpen(link) : this.#onEnd(link)),
      requestDial: () => {
        if (this.#requested === null) this.#handlers.requestDial()
      },
    })
    return link
  }

  #onOpen(link: PeerLink): void {
    if (!link.isDialed) {
      this.#requested = link
      if (this.#lane === 'control') this.#reportTimer = this.#context.clock.setTimer(REPORT_AFTER_MS, () => this.#handlers.onUnverified())
      this.#dialing = this.#createLink()
    }
    // Report the new connection first, so that the peer does not count as down in between.
    this.#handlers.onUp(true)
    if (!link.isDialed || this.#requested === null) return
    this.#finishing?.close()
    this.#finishing = this.#requested
    this.#requested = null
    this.#reportTimer?.cancel()
    this.#finishing.finish()
  }

  #onEnd(link: PeerLink): void {
    if (link === this.#finishing) this.#finishing = null
    if (link === this.#requested) {
      this.#requested = null
      this.#reportTimer?.cancel()
      link.close()
      this.#dialing.wake()
    }
    this.#handlers.onUp(false)
  }
}
