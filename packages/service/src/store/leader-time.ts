/**
 * Learns the cluster time from the leader, without a log entry. The peer call "clusterTime" has an empty request, and the response
 * `varint term | varint timeMs`. A leader of 0.11.0 refuses it.
 */
import { BalsaError } from '@balsa/raft'
import { TIME_OFFSET } from '@balsa/raft/internal'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import type { ServiceSettings } from '../service-options.js'

const METHOD = 'clusterTime'
const TIMEOUT_MS = 1000

interface Reading {
  readonly term: number
  readonly timeMs: number
}

export class LeaderTime implements Disposable {
  readonly #settings: Pick<ServiceSettings, 'replica' | 'clock'>
  readonly #handler: Disposable

  constructor(settings: Pick<ServiceSettings, 'replica' | 'clock'>) {
    this.#settings = settings
    this.#handler = settings.replica.handlePeerCalls(METHOD, async () => {
      const { term, timeMs } = this.#ownReading()
      const writer = new ByteWriter()
      writer.varint(term)
      writer.varint(timeMs)
      return writer.take()
    })
  }

  /** Resolves to the cluster time at some moment during this call, rounded down. Rejects if no confirmed leader has told it. */
  async read(): Promise<number> {
    const { replica } = this.#settings
    const { term, timeMs } = replica.leaderId === replica.id ? this.#ownReading() : await this.#askLeader()
    // The clock of a leader that was suspended and replaced is behind. A linearizable read reveals the newer term.
    await replica.readWithAge({ type: 'stats' }, { timeoutMs: TIMEOUT_MS })
    if (replica.term !== term) throw new BalsaError('NOT_LEADER', 'the member that has told the time no longer leads')
    return timeMs
  }

  [Symbol.dispose](): void {
    this.#handler[Symbol.dispose]()
  }

  #ownReading(): Reading {
    const { replica, clock } = this.#settings
    const offsetMs = replica[TIME_OFFSET]
    if (offsetMs === null) throw new BalsaError('NOT_LEADER', 'only the leader knows the cluster time')
    return { term: replica.term, timeMs: Math.max(0, Math.floor(clock.now() + offsetMs)) }
  }

  async #askLeader(): Promise<Reading> {
    const { replica } = this.#settings
    if (replica.leaderId === null) throw new BalsaError('NO_LEADER', 'only the leader knows the cluster time')
    const reader = new ByteReader(await replica.callPeer(replica.leaderId, METHOD, new Uint8Array(0), { timeoutMs: TIMEOUT_MS }), METHOD)
    return { term: reader.varint('term'), timeMs: reader.varint('timeMs') }
  }
}
