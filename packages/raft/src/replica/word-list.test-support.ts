import type { AppliedCommand, StateMachine } from '../ports/state-machine.js'

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export const bytesOf = (text: string): Uint8Array => encoder.encode(text)
export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes)

/** A state machine that appends words to a list, which exposes any lost, duplicated or reordered command. */
export class WordList implements StateMachine<number, 'words' | 'length', readonly string[] | number> {
  words: string[] = []
  readonly batches: number[] = []
  restores = 0
  wants = false
  watched = false
  /** If set, `apply` waits for this promise. */
  gate: Promise<void> | null = null
  /** If set, `restore` waits for this promise. */
  restoreGate: Promise<void> | null = null
  failure: Error | null = null
  /** Words in one chunk of a snapshot. */
  wordsPerChunk = 4
  /** Snapshot iterators that are open. */
  openSnapshots = 0
  snapshotGate: Promise<void> | null = null

  apply(batch: readonly AppliedCommand[]): readonly number[] | Promise<readonly number[]> {
    if (this.failure !== null) throw this.failure
    this.batches.push(batch.length)
    if (this.gate === null) return this.#apply(batch)
    return this.gate.then(() => this.#apply(batch))
  }

  #apply(batch: readonly AppliedCommand[]): readonly number[] {
    return batch.map(({ command }) => this.words.push(textOf(command)))
  }

  query(query: 'words' | 'length'): readonly string[] | number {
    return query === 'words' ? [...this.words] : this.words.length
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    this.openSnapshots++
    try {
      const words = [...this.words]
      for (let at = 0; at < words.length; at += this.wordsPerChunk) {
        yield bytesOf(`${words.slice(at, at + this.wordsPerChunk).join(' ')} `)
        if (this.snapshotGate !== null) await this.snapshotGate
      }
    } finally {
      this.openSnapshots--
    }
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += textOf(chunk)
    if (this.restoreGate !== null) await this.restoreGate
    this.words = text.split(' ').filter((word) => word !== '')
    this.restores++
  }

  isWatched(): boolean {
    return this.watched
  }

  wantsSnapshot(): boolean {
    return this.wants
  }
}
