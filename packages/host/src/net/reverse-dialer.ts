import type { Socket } from 'node:net'
import { encodeFrame, encodeReverseHello, PEER_MAGIC, type PeerHello } from '@balsa/raft/internal'
import type { PeerContext } from './peer-context.js'
import type { ConnectTarget } from './sockets.js'

/** Opens connections for peers that cannot dial this member. Once open, such a connection is served like one that the peer has dialed. */
export class ReverseDialer {
  readonly #context: PeerContext
  readonly #onOpen: (socket: Socket) => void
  /** The peers and lanes for which a dial is in progress. */
  readonly #pending = new Set<string>()

  constructor(context: PeerContext, onOpen: (socket: Socket) => void) {
    this.#context = context
    this.#onOpen = onOpen
  }

  /** A failure is not reported or retried, because the peer repeats its request. */
  dial(target: ConnectTarget, hello: PeerHello): void {
    const { clock, crc32, limits, sockets } = this.#context
    const key = `${hello.expectedPeer} ${hello.lane}`
    if (this.#pending.has(key)) return
    this.#pending.add(key)
    const timer = clock.setTimer(limits.handshakeTimeoutMs, () => socket.destroy())
    const settle = (): void => {
      timer.cancel()
      this.#pending.delete(key)
    }
    const socket: Socket = sockets.connect(target, () => {
      socket.off('close', settle)
      settle()
      socket.write(Buffer.concat([PEER_MAGIC, encodeFrame(encodeReverseHello(hello), crc32)]))
      this.#onOpen(socket)
    })
    socket.on('error', () => undefined).once('close', settle)
    this.#context.track(socket)
  }
}
