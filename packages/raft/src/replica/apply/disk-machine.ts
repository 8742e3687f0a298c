/**
 * Presents a `DiskStateMachine` as a state machine with a `DurableState`. Such a machine may store an entry as soon as it is applied, so
 * the apply loop gives it only entries that the local log has synced.
 *
 * A snapshot holds either the machine's own chunks, unchanged, or this reference to its files:
 *
 *   0xff "BALSADR1" | the headers that a whole snapshot would have before the machine's chunks
 *
 * A reference lies below a command that the machine has flushed. An intact state is therefore ahead of it, and never restores it. The
 * headers already include that command.
 */
import { BalsaError } from '@balsa/util/internal'
import type { AppliedCommand, AppliedVersion, DiskStateMachine, DurableState, StateMachine } from '../../ports/state-machine.js'
import { type LogIndex, ZERO_INDEX } from '../../base/types.js'
import { machineFailure } from './machine-failure.js'
import { hasTag, sessionTag } from '../sessions/session-format.js'

export const REFERENCE = sessionTag('BALSADR1')

export type AnyStateMachine<Result = unknown, Query = unknown, Answer = unknown> =
  StateMachine<Result, Query, Answer> | DiskStateMachine<Result, Query, Answer>

/** Whether the machine keeps its state on disk, and leaves it to the replica to track the log's durable end. */
export function isDiskStateMachine<Result, Query, Answer>(
  machine: AnyStateMachine<Result, Query, Answer>,
): machine is DiskStateMachine<Result, Query, Answer> {
  const durable = (machine.durable ?? null) as Partial<DurableState> | null
  return durable !== null && durable.logDurable === undefined
}

/** Throws CONFIG unless `durable` is complete. A wrong index would skip or repeat commands. */
export function checkDiskState({ durable }: DiskStateMachine): void {
  const { appliedIndex } = durable
  if (!Number.isSafeInteger(appliedIndex) || appliedIndex < 0) {
    throw new BalsaError('CONFIG', `durable.appliedIndex must be a whole number, not ${appliedIndex} of type ${typeof appliedIndex}`, {
      hint: 'Report the index that apply or restore has stored, and 0 for a new state.',
    })
  }
  if (typeof durable.flush === 'function') return
  throw new BalsaError('CONFIG', 'durable has no flush', { hint: 'If apply syncs each of its transactions, pass an empty function.' })
}

/** Throws if a snapshot that must be restored begins with a reference, because it then holds no state. */
export function refuseReference(machine: StateMachine, firstChunk: Uint8Array): void {
  if (!hasTag(firstChunk, REFERENCE)) return
  if (!machine.durable) {
    throw new BalsaError('CONFIG', "this member's state is in the state machine's own files, but the state machine has no durable", {
      hint: 'Open it with the state machine that wrote those files.',
    })
  }
  const cause = 'its files were removed or are an older copy, or flush did not sync them'
  throw new BalsaError('CORRUPT', `the state ends at index ${machine.durable.appliedIndex}, before the start of the log: ${cause}`)
}

/** Whether this is a `DiskMachine`, or a wrapper that shares its `durable`. */
export const isOnDisk = (machine: StateMachine): machine is DiskMachine<unknown, unknown, unknown> =>
  'storesInApply' in (machine.durable ?? {})

export class DiskMachine<Result, Query, Answer> implements StateMachine<Result, Query, Answer> {
  readonly #inner: DiskStateMachine<Result, Query, Answer>
  /** The pending or failed flush. `apply` and `restore` wait for it. */
  #flushing: Promise<void> | null = null

  readonly durable = {
    storesInApply: true,
    /** The index that the machine has stored. Entries without a command do not advance it. */
    appliedIndex: 0,
    /** The size of the last snapshot. The size matters only while a peer catches up, which starts with a snapshot. */
    sizeBytes: 0,
    ready: (): Promise<void> | null => this.#flushing,
    logDurable: (): void => undefined,
    flush: (): Promise<void> => this.#flush(),
    async *reference(): AsyncGenerator<Uint8Array> {
      yield REFERENCE
    },
  }

  constructor(inner: DiskStateMachine<Result, Query, Answer>) {
    checkDiskState(inner)
    this.#inner = inner
    this.durable.appliedIndex = inner.durable.appliedIndex
  }

  apply(batch: readonly AppliedCommand[], isTimeUp?: () => boolean): readonly Result[] | Promise<readonly Result[]> {
    const advance = (results: readonly Result[]): readonly Result[] => {
      // The apply loop reports results that are not a list.
      this.durable.appliedIndex = batch[(results?.length ?? 0) - 1]?.index ?? this.durable.appliedIndex
      return results
    }
    const results = this.#inner.apply(batch, isTimeUp)
    return Array.isArray(results) ? advance(results) : Promise.resolve(results).then(advance)
  }

  /** Flushes, because a start takes a state that lacks only version marks below the snapshot for complete (start-machine.ts). */
  applyVersion(change: AppliedVersion): void | Promise<void> {
    if (this.#inner.applyVersion === undefined) return undefined
    return Promise.resolve(this.#inner.applyVersion(change)).then(() => this.#flush())
  }

  query(query: Query): Answer {
    return this.#inner.query(query)
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for await (const chunk of this.#inner.snapshot()) {
      yield chunk
      bytes += chunk.length
    }
    this.durable.sizeBytes = bytes
  }

  async restore(chunks: AsyncIterable<Uint8Array>, index: LogIndex = ZERO_INDEX): Promise<void> {
    await this.#flushing
    const iterator = chunks[Symbol.asyncIterator]()
    // Read ahead, so that a refused snapshot leaves the machine's files untouched.
    const first = await iterator.next()
    async function* all(): AsyncGenerator<Uint8Array> {
      for (let next = first; next.done !== true; next = await iterator.next()) yield next.value
    }
    try {
      await this.#inner.restore(all(), index)
    } finally {
      await iterator.return?.()
    }
    this.durable.appliedIndex = index
  }

  #flush(): Promise<void> {
    this.#flushing = new Promise<unknown>((resolve) => resolve(this.#inner.durable.flush())).then(
      () => void (this.#flushing = null),
      (error: unknown) => Promise.reject(machineFailure('flush', error)),
    )
    return this.#flushing
  }

  wantsSnapshot(): boolean {
    return this.#inner.wantsSnapshot?.() ?? false
  }

  freesSpace(command: Uint8Array): boolean {
    return this.#inner.freesSpace?.(command) ?? false
  }

  isWatched(): boolean {
    return this.#inner.isWatched?.() ?? false
  }
}
