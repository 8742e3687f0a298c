// @ts-check
/** Runs the example of testing.md for state on disk, with the bundled package. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { it } from 'node:test'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'

/** Counts its commands in a file. */
class Machine {
  /** @param {string} directory */
  constructor(directory) {
    this.file = join(directory, 'count')
    const [count, appliedIndex] = existsSync(this.file) ? JSON.parse(readFileSync(this.file, 'utf8')) : [0, 0]
    this.count = count
    this.durable = { appliedIndex, flush() {} }
  }

  /** @param {number} count @param {number} index */
  #store(count, index) {
    writeFileSync(`${this.file}.new`, JSON.stringify([count, index]))
    renameSync(`${this.file}.new`, this.file)
    return (this.count = count)
  }

  /** @param {{ index: number }[]} batch */
  apply(batch) {
    return batch.map(({ index }) => this.#store(this.count + 1, index))
  }

  query() {
    return this.count
  }

  snapshot() {
    return Readable.from([Buffer.from(String(this.count))])
  }

  /** @param {AsyncIterable<Uint8Array>} chunks @param {number} index */
  async restore(chunks, index) {
    this.#store(Number(await text(chunks)), index)
  }
}

const commands = Array.from({ length: 20 }, () => Uint8Array.of(1))
await evaluate(codeOf('docs/testing.md#state-on-disk', 'js'), { it, Machine, commands, query: null })
