import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AppliedCommand, DiskState, DiskStateMachine } from '@balsa/raft'

export type Bug =
  | 'index after rows'
  | 'index before rows'
  | 'index at flush'
  | 'index at close'
  | 'restores index first'
  | 'restores no index'
  | 'keeps the replaced file'

interface Stored {
  readonly sum: number
  readonly index: number
}

export const COMMANDS: readonly Uint8Array[] = Array.from({ length: 20 }, (_, n) => Uint8Array.of(n + 1))

/** A sum in a file, with at most one bug. Its snapshots and restores do asynchronous I/O. */
export class FileSum implements DiskStateMachine<number, 'sum', number> {
  readonly durable: DiskState
  readonly directory: string
  closes = 0
  restores = 0
  #file: string
  readonly #bug: Bug | undefined
  #stored: Stored
  #index: number

  constructor(directory: string, bug?: Bug) {
    this.directory = directory
    this.#file = join(directory, 'sum')
    this.#bug = bug
    this.#stored = existsSync(this.#file) ? (JSON.parse(readFileSync(this.#file, 'utf8')) as Stored) : { sum: 0, index: 0 }
    this.#index = this.#stored.index
    this.durable = {
      appliedIndex: this.#index,
      flush: () => bug === 'index at flush' && this.#commit({ index: this.#index }),
      close: () => {
        this.closes += 1
        if (bug === 'index at close') this.#commit({ index: this.#index })
      },
    }
  }

  #commit(changes: Partial<Stored>): void {
    this.#stored = { ...this.#stored, ...changes }
    writeFileSync(`${this.#file}.new`, JSON.stringify(this.#stored))
    renameSync(`${this.#file}.new`, this.#file)
  }

  apply(batch: readonly AppliedCommand[]): number[] {
    return batch.map(({ index, command }) => {
      const sum = this.#stored.sum + (command[0] ?? 0)
      this.#index = index
      if (this.#bug === 'index before rows') this.#commit({ index })
      this.#commit(this.#bug?.startsWith('index') === true ? { sum } : { sum, index })
      if (this.#bug === 'index after rows') this.#commit({ index })
      return sum
    })
  }

  query(): number {
    return this.#stored.sum
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    const { sum } = this.#stored
    await writeFile(`${this.#file}.sent`, '')
    yield Buffer.from(String(sum))
  }

  async restore(chunks: AsyncIterable<Uint8Array>, index: number): Promise<void> {
    await writeFile(`${this.#file}.received`, chunks)
    const sum = Number(await readFile(`${this.#file}.received`, 'utf8'))
    this.restores += 1
    this.#index = index
    if (this.#bug === 'restores index first') this.#commit({ index })
    this.#commit(this.#bug === 'restores no index' ? { sum } : { sum, index })
    if (this.#bug === 'keeps the replaced file') this.#file += '.replaced'
  }
}
