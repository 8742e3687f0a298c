/** Streams the applied state of a running member to peers that repair theirs (fetch.ts). It works in any role and writes no file. */
import { BalsaError, ByteWriter } from '@balsa/util/internal'
import type { SnapshotDescription } from '../../log/storage.js'
import type { Clock, Random, Timer } from '../../ports/clock.js'
import type { StateMachine } from '../../ports/state-machine.js'
import { SnapshotError } from '../apply/machine-failure.js'
import type { ConsensusCore } from '../consensus-core.js'
import type { Driver } from '../driver.js'
import { RateLimiter } from './rate-limiter.js'
import type { MemberId } from '../../base/types.js'
import { drawNonce, decodeStateRequest, encodeStateChunk, STATE_CHUNK_BYTES, STATE_METHOD, type StateRequest } from './state-messages.js'
import { MILLISECONDS } from '../../core/timers.js'

interface SourceParts {
  readonly core: ConsensusCore
  readonly machine: StateMachine
  readonly clock: Clock
  readonly random: Random
  readonly options: { readonly limits: { readonly snapshotBytesPerSecond: number } }
}

type SourceDriver = Pick<Driver, 'calls' | 'applyLoop' | 'input' | 'fail' | 'snapshotFailed'>

type Chunks = AsyncGenerator<Uint8Array, void, undefined>

interface Transfer {
  readonly attempt: number
  /** The snapshot's chunks. Null until the apply loop is idle and the snapshot can be taken. */
  chunks: Chunks | null
  number: number
  /** The encoded chunk `number`. Null while it is being read. */
  response: Uint8Array | null
  expiry: Timer | null
}

const unavailable = (reason: string): BalsaError => new BalsaError('UNAVAILABLE', `cannot send the state: ${reason}`)

export class StateSource {
  readonly #parts: SourceParts
  readonly #driver: SourceDriver
  readonly #limiter: RateLimiter
  readonly #transfers = new Map<MemberId, Transfer>()

  constructor(parts: SourceParts, driver: SourceDriver) {
    this.#parts = parts
    this.#driver = driver
    this.#limiter = new RateLimiter(parts.clock, parts.options.limits.snapshotBytesPerSecond)
    driver.calls.handle(STATE_METHOD, (request, from) => this.#answer(from, decodeStateRequest(request)))
  }

  stop(): void {
    for (const peer of this.#transfers.keys()) this.#close(peer)
    this.#limiter.stop()
  }

  #answer(peer: MemberId, request: StateRequest): Uint8Array | Promise<Uint8Array> {
    const transfer = this.#transfers.get(peer)
    if (transfer?.attempt !== request.attempt) return this.#begin(peer, request)
    this.#keep(peer, transfer)
    if (transfer.response === null) throw new BalsaError('OVERLOADED', 'the chunk is being read')
    if (request.number === transfer.number) return transfer.response
    if (request.number !== transfer.number + 1) throw unavailable('the chunk is out of order')
    transfer.number++
    return this.#read(peer, transfer)
  }

  #begin(peer: MemberId, { attempt, number, term, minIndex, committedTerm }: StateRequest): Promise<Uint8Array> {
    const { core } = this.#parts
    const { applyLoop } = this.#driver
    if (number !== 0) throw unavailable('the transfer has ended')
    if (core.isWitness || core.configuration.witnesses.includes(peer)) throw new BalsaError('UNSUPPORTED', 'a witness holds no state')
    if (applyLoop.appliedIndex < minIndex) {
      // Tell the core that this entry is committed. After a restart without a quorum, there is no leader to do so.
      if (committedTerm > 0) this.#driver.input({ type: 'commitHint', index: minIndex, term: committedTerm, senderTerm: term })
      throw unavailable(`entry ${minIndex} is not applied yet`)
    }
    if (core.configurationAt(applyLoop.appliedIndex).voters.length === 0) throw unavailable('no configuration is applied yet')
    this.#close(peer)
    const transfer: Transfer = { attempt, chunks: null, number, response: null, expiry: null }
    this.#keep(peer, transfer)
    return new Promise((resolve) =>
      applyLoop.whenIdle((place) => {
        if (this.#transfers.get(peer) === transfer)
          transfer.chunks = this.#chunks({ ...place, configuration: core.configurationAt(place.index) })
        // The first read captures the state synchronously.
        resolve(this.#read(peer, transfer))
      }),
    )
  }

  async *#chunks(description: SnapshotDescription): Chunks {
    const { core, machine, random } = this.#parts
    const head = { snapshotId: drawNonce(random), senderTerm: core.term, description }
    let pending = new ByteWriter()
    for await (const bytes of machine.snapshot()) {
      for (let at = 0; at < bytes.length;) {
        const part = bytes.subarray(at, at + STATE_CHUNK_BYTES - pending.length)
        pending.raw(part)
        at += part.length
        if (pending.length < STATE_CHUNK_BYTES) continue
        yield encodeStateChunk({ ...head, isLast: false, data: pending.take() })
        pending = new ByteWriter()
      }
    }
    yield encodeStateChunk({ ...head, isLast: true, data: pending.take() })
  }

  async #read(peer: MemberId, transfer: Transfer): Promise<Uint8Array> {
    transfer.response = null
    const next = await transfer.chunks?.next().catch((error: unknown) => this.#failed(error))
    if (next?.done !== false || this.#transfers.get(peer) !== transfer) throw unavailable('the transfer has ended')
    await this.#limiter.take(next.value.length)
    transfer.response = next.value
    return next.value
  }

  /** Handles a failed snapshot. Only a fatal BalsaError stops this member, which may have the only intact state. */
  #failed(error: unknown): undefined {
    if (!(error instanceof BalsaError)) this.#driver.snapshotFailed(new SnapshotError(error))
    else if (error.family === 'fatal') this.#driver.fail(error)
  }

  #keep(peer: MemberId, transfer: Transfer): void {
    this.#transfers.set(peer, transfer)
    transfer.expiry?.cancel()
    transfer.expiry = this.#parts.clock.setTimer(MILLISECONDS.repairIdle, () => this.#close(peer))
  }

  #close(peer: MemberId): void {
    const transfer = this.#transfers.get(peer)
    this.#transfers.delete(peer)
    transfer?.expiry?.cancel()
    transfer?.chunks?.return().catch((error: unknown) => this.#failed(error))
  }
}
