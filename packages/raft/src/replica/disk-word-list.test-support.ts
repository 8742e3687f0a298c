import { readFile, replaceFile } from '../log/replace-file.js'
import type { AppliedCommand, DiskState } from '../ports/state-machine.js'
import type { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { bytesOf, textOf, WordList } from './word-list.test-support.js'

export type Syncs = 'in apply' | 'in flush'
export const FILE = '/state/words'

export class DiskWordList extends WordList {
  readonly durable: DiskState
  readonly #fileSystem: MemoryFileSystem
  readonly #syncs: Syncs
  #index: number

  constructor(fileSystem: MemoryFileSystem, syncs: Syncs, [index, ...stored]: readonly string[]) {
    super()
    this.#fileSystem = fileSystem
    this.#syncs = syncs
    this.#index = Number(index)
    this.words = stored
    this.durable = { appliedIndex: this.#index, flush: () => this.#save() }
  }

  static async open(fileSystem: MemoryFileSystem, syncs: Syncs): Promise<DiskWordList> {
    await fileSystem.makeDirectory('/state')
    const text = (await fileSystem.exists(FILE)) ? textOf(await readFile(fileSystem, FILE)) : '0'
    return new DiskWordList(fileSystem, syncs, text.split(' '))
  }

  override async apply(batch: readonly AppliedCommand[]): Promise<readonly number[]> {
    const results = await super.apply(batch)
    this.#index = batch.at(-1)?.index ?? 0
    if (this.#syncs === 'in apply') await this.#save()
    return results
  }

  /** Stores the index of an entry that is not a command, with the words. */
  async store(index: number): Promise<void> {
    this.#index = index
    if (this.#syncs === 'in apply') await this.#save()
  }

  override async restore(chunks: AsyncIterable<Uint8Array>, index = 0): Promise<void> {
    await super.restore(chunks)
    this.#index = index
  }

  #save(): Promise<void> {
    return replaceFile(this.#fileSystem, '/state', 'words', bytesOf([this.#index, ...this.words].join(' ')))
  }
}
