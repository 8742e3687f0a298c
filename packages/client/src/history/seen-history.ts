import type { StoreAnswer, StoreRequest } from '@balsa/kv/internal'
import {
  decodeCommand,
  type EpochId,
  type HistoryCheckpoint,
  keyFromString,
  type WatchedEvents,
  type WatchRequest,
} from '@balsa/machine/internal'
import { BalsaError, type ErrorCode } from '@balsa/raft'

/** The reads that check a server's history if it has no epochs. A `fresh` read is linearizable. */
export interface HistoryProbes {
  revision(fresh: boolean): Promise<number>
  /** The mod revision that the key had at `revision`, or 0 if the key did not exist then. */
  modRevisionAt(key: Uint8Array, revision: number, fresh: boolean): Promise<number>
}

/** A write that the server's history must contain. Its key is computed lazily, because a newer write usually replaces it unused. */
interface Anchor {
  readonly revision: number
  readonly key: () => Uint8Array | null
}

/** Permanent errors that say nothing about the server's history. The check passes after them. */
const INCONCLUSIVE: ReadonlySet<ErrorCode> = new Set(['COMPACTED', 'PERMISSION_DENIED', 'UNSUPPORTED', 'INVALID'])

/**
 * What a client has seen of its cluster's history. Over the native protocol that is an epoch and a revision, which identify the
 * history exactly. etcd's API has no epochs, so there the client keeps the highest revision and the newest write that it has seen.
 */
export class SeenHistory {
  #epoch: EpochId | null = null
  #revision = 0
  #anchor: Anchor | null = null

  get isEmpty(): boolean {
    return this.#epoch === null && this.#revision === 0
  }

  get checkpoint(): HistoryCheckpoint | null {
    return this.#epoch === null ? null : { epoch: this.#epoch, revision: this.#revision }
  }

  get anchorKey(): Uint8Array | null {
    return this.#anchor?.key() ?? null
  }

  /** Records a verified member's epoch. Returns false if the member lags behind the newest epoch, so its revisions must be ignored. */
  recordEpoch(epoch: EpochId | null): boolean {
    if (epoch !== null && (this.#epoch === null || epoch.number > this.#epoch.number)) {
      // Forget the revision and the write seen so far: a history that contains the new epoch also contains everything before it.
      this.#epoch = epoch
      this.#revision = 0
      this.#anchor = null
    }
    return epoch?.id === this.#epoch?.id
  }

  recordAnswer(request: StoreRequest, answer: StoreAnswer): void {
    if (answer.type === 'value' && request.type === 'get') {
      this.#recordRevision(answer.revision)
      if (answer.record !== null) this.#recordKey(answer.record.modRevision, request.key)
    } else if (answer.type === 'answer') {
      this.#recordRevision(answer.answer.revision)
      const entry = answer.answer.type === 'range' ? answer.answer.result?.entries[0] : undefined
      if (entry !== undefined) this.#recordKey(entry.modRevision, keyFromString(entry.key))
    } else if (answer.type === 'result' && request.type === 'write') {
      const { result } = answer
      if ('revision' in result) this.#recordRevision(result.revision)
      if (!('metadata' in result)) return
      const revision = result.metadata.modRevision
      this.#recordRevision(revision)
      if (this.#wantsAnchor(revision)) this.#anchor = { revision, key: () => keyOf(request.command) }
    }
  }

  recordEvents({ startRevision }: WatchRequest, { revision, events }: WatchedEvents): void {
    // Ignore a revision below the watch's start: a watch that starts in the future may report a revision that does not exist yet.
    if (revision >= startRevision) this.#recordRevision(revision)
    const last = events.at(-1)
    if (last?.type === 'put') this.#recordKey(last.revision, last.key)
  }

  /** Checks a server without epochs for the seen history. A mismatch is rechecked linearizably, so that a lagging member passes. */
  async isContainedIn(probes: HistoryProbes): Promise<boolean> {
    const [revision, anchor, key] = [this.#revision, this.#anchor, this.anchorKey]
    const matches = async (fresh: boolean): Promise<boolean> => {
      if ((await probes.revision(fresh)) < revision) return false
      return anchor === null || key === null || (await probes.modRevisionAt(key, anchor.revision, fresh)) === anchor.revision
    }
    try {
      return (await matches(false)) || (await matches(true))
    } catch (error) {
      if (error instanceof BalsaError && INCONCLUSIVE.has(error.code)) return true
      throw error
    }
  }

  #recordRevision(revision: number): void {
    if (revision > this.#revision) this.#revision = revision
  }

  #wantsAnchor(revision: number): boolean {
    return this.#epoch === null && revision > (this.#anchor?.revision ?? 0)
  }

  #recordKey(revision: number, key: Uint8Array): void {
    if (!this.#wantsAnchor(revision)) return
    // Copy the key, because the application may modify the original bytes.
    const copy = new Uint8Array(key)
    this.#anchor = { revision, key: () => copy }
  }
}

function keyOf(bytes: Uint8Array): Uint8Array | null {
  const command = decodeCommand(bytes)
  return 'key' in command ? command.key : null
}
