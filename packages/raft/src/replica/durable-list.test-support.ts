import { BalsaError } from '@balsa/util/internal'
import type { IncomingState, SharedState, StateTransfer } from '../ports/shared-state.js'
import type { AppliedCommand, DurableState } from '../ports/state-machine.js'
import { asIndex, type LogIndex } from '../base/types.js'
import { bytesOf, textOf, WordList } from './word-list.test-support.js'

/** The part of a {@link DurableWordList} that survives a crash. */
export interface StoredState {
  index: number
  words: readonly string[]
  /** A state that was fully received from a peer, but not yet adopted. */
  staged?: { readonly index: number; readonly words: readonly string[] } | null
}

const REFERENCE = '@'

const never = (): Promise<void> => new Promise(() => undefined)

/** A word list with its own disk. It flushes occasionally, and never ahead of the durable log. */
export class DurableWordList extends WordList {
  readonly stored: StoredState
  readonly durable: DurableState
  /** Decides whether to flush after a batch. */
  readonly #shouldFlush: () => boolean
  #index: number
  /** The durable end of the log. */
  #limit = 0
  flushes = 0
  /** The number of states that are open for transfer to peers. */
  open = 0
  /** 1 while a state from a peer is partly received. */
  incoming = 0
  /** Called when `restore` adopts a transferred state. */
  onAdopted: () => void = () => undefined
  /** Makes this method hang, as it would after a failure of the log. */
  stuck: 'ready' | 'flush' | null = null
  /** Makes a received state fail its final check. */
  refuses = false
  readonly #waiting: (() => void)[] = []

  constructor(stored: StoredState, shouldFlush: () => boolean = () => false, transfers = false) {
    super()
    this.stored = stored
    this.words = [...stored.words]
    this.#index = stored.index
    this.#shouldFlush = shouldFlush
    const appliedIndex = (): number => this.#index
    this.durable = {
      get appliedIndex() {
        return appliedIndex()
      },
      sizeBytes: 1000,
      logDurable: (index) => this.#logDurable(index),
      ready: () => (this.stuck === 'ready' ? never() : null),
      flush: (index) => (this.stuck === 'flush' ? never() : this.#flush(index)),
      reference: (index) => reference(index),
      ...(transfers ? { transfer: this.#transfer } : {}),
    }
  }

  override apply(batch: readonly AppliedCommand[]): readonly number[] | Promise<readonly number[]> {
    const results = super.apply(batch)
    const last = batch.at(-1)?.index ?? 0
    if (last <= this.#index) throw new Error(`${last} is applied at ${this.#index}`)
    this.#index = last
    if (this.#shouldFlush()) this.#write()
    return results
  }

  override async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const taken: Uint8Array[] = []
    for await (const chunk of chunks) taken.push(chunk)
    const text = taken.map(textOf).join('')
    if (text.startsWith(REFERENCE)) {
      const index = Number(text.slice(1))
      if (this.#index >= index) return
      const { staged } = this.stored
      if (staged?.index !== index) throw new BalsaError('CORRUPT', 'the state is older than its reference')
      Object.assign(this.stored, { ...staged, staged: null })
      this.words = [...staged.words]
      this.#index = index
      this.onAdopted()
      return
    }
    async function* again(): AsyncGenerator<Uint8Array> {
      yield* taken
    }
    await super.restore(again())
    this.#index = 0
  }

  readonly #transfer: StateTransfer = {
    share: async (): Promise<SharedState> => {
      await this.#flush(asIndex(this.#index))
      const bytes = bytesOf(this.stored.words.join(' '))
      this.open += 1
      const state = { index: this.stored.index, sizeBytes: bytes.length + 1, closed: false }
      return {
        ...state,
        read: async (offset, length) => Uint8Array.of(...bytes, 0).slice(offset, offset + length),
        close: () => {
          if (state.closed) return
          state.closed = true
          this.open -= 1
        },
      }
    },
    receive: async (index): Promise<IncomingState> => {
      let text = ''
      this.incoming = 1
      return {
        write: async (data) => void (text += textOf(data)),
        finish: async () => {
          this.incoming = 0
          if (this.refuses || !text.endsWith('\0')) return false
          this.stored.staged = { index, words: text.slice(0, -1).split(' ') }
          return true
        },
        abort: async () => {
          text = ''
          this.incoming = 0
        },
      }
    },
  }

  #logDurable(index: LogIndex): void {
    this.#limit = index
    for (const wake of this.#waiting.splice(0)) wake()
    if (this.#shouldFlush()) this.#write()
  }

  #write(): void {
    if (this.#index > this.#limit) return
    this.stored.index = this.#index
    this.stored.words = [...this.words]
  }

  async #flush(index: LogIndex): Promise<void> {
    this.flushes += 1
    this.#index = Math.max(index, this.#index)
    while (this.#limit < this.#index) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    this.stored.index = this.#index
    this.stored.words = [...this.words]
  }
}

async function* reference(index: number): AsyncGenerator<Uint8Array> {
  yield bytesOf(`${REFERENCE}${index}`)
}
