/**
 * Asks the voters for their wall clocks, and finds the time that a majority of them has reached.
 *
 * The peer call "clock" has an empty request, and the response is a varint of Unix ms.
 */
import type { Clock, MemberId, Replica } from '@balsa/raft'
import { ByteReader, ByteWriter } from '@balsa/util/internal'

const METHOD = 'clock'
/** Once a majority has responded, the other voters are not awaited if they could change the result by at most this much. */
const PRECISION_MS = 1000
/** Nor are they awaited for longer than this. */
const PATIENCE_MS = 1000

/** Bounds on a wall time, each minus this member's monotonic time. */
export interface OffsetBounds {
  readonly minMs: number
  readonly maxMs: number
}

/** This member's wall time minus its monotonic time. It changes when the clock is set, and when the machine sleeps. */
export const ownOffsetMs = (clock: Clock): number => (clock.wallMs?.() ?? 0) - clock.now()

/**
 * A majority's clocks have reached `minMs`, and a majority's have not passed `maxMs`. So a minority's clocks, however wrong, cannot move
 * both. Null unless `responses` are those of a majority.
 */
export function majorityBounds(responses: readonly OffsetBounds[], voters: number): OffsetBounds | null {
  const last = Math.floor(voters / 2)
  const minMs = responses.map((bounds) => bounds.minMs).sort((a, b) => b - a)[last]
  const maxMs = responses.map((bounds) => bounds.maxMs).sort((a, b) => a - b)[last]
  return minMs === undefined || maxMs === undefined ? null : { minMs, maxMs }
}

export class MajorityClock implements Disposable {
  readonly #replica: Pick<Replica, 'id' | 'status' | 'callPeer' | 'handlePeerCalls'>
  readonly #clock: Clock
  readonly #handler: Disposable

  constructor(replica: Pick<Replica, 'id' | 'status' | 'callPeer' | 'handlePeerCalls'>, clock: Clock) {
    this.#replica = replica
    this.#clock = clock
    this.#handler = replica.handlePeerCalls(METHOD, () => {
      const writer = new ByteWriter(8)
      writer.varint(Math.max(0, Math.round(clock.wallMs?.() ?? 0)))
      return writer.take()
    })
  }

  [Symbol.dispose](): void {
    this.#handler[Symbol.dispose]()
  }

  /** Resolves to null if no majority responds. */
  read(): Promise<OffsetBounds | null> {
    const { voters } = this.#replica.status().configuration
    const responses: OffsetBounds[] = []
    let isPatient = true
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel()
        resolve(majorityBounds(responses, voters.length))
      }
      const finishIfKnown = (): void => {
        const bounds = majorityBounds(responses, voters.length)
        if (bounds !== null && (!isPatient || bounds.maxMs - bounds.minMs <= PRECISION_MS)) finish()
      }
      const timer = this.#clock.setTimer(PATIENCE_MS, () => {
        isPatient = false
        finishIfKnown()
      })
      const ask = async (id: MemberId): Promise<void> => {
        responses.push(await this.#boundsOf(id))
        finishIfKnown()
      }
      void Promise.allSettled(voters.map(ask)).then(finish)
    })
  }

  /** The clock was read at some time between the request and the response. A slow link or a pause thus widens the bounds. */
  async #boundsOf(id: MemberId): Promise<OffsetBounds> {
    const sentAtMs = this.#clock.now()
    const wallMs = id === this.#replica.id ? (this.#clock.wallMs?.() ?? 0) : await this.#wallMsOf(id)
    return { minMs: wallMs - this.#clock.now(), maxMs: wallMs - sentAtMs }
  }

  async #wallMsOf(id: MemberId): Promise<number> {
    const response = await this.#replica.callPeer(id, METHOD, new Uint8Array(0))
    return new ByteReader(response, 'clock response').varint('wallMs')
  }
}
