import { constants } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'

/** The system wants what goes past its page cache to begin and end at such a border, in the file and in memory. */
const BORDER_BYTES = 4096
const BUFFER_BYTES = 1024 * 1024
const WASM_PAGE_BYTES = 65_536

/** Known to every JavaScript engine, but not to the types of Node.js. */
declare const WebAssembly: { readonly Memory: new (size: { readonly initial: number }) => { readonly buffer: ArrayBuffer } }

/**
 * Writes whole pages to a file past the page cache (Linux). That costs a third of the CPU time where memory for the cache has to be found
 * first, and pushes nothing out that others need. Nothing counts on it: what it does not write is to be written as usual, which tells why
 * if it is for a reason that matters. A sync of the file is needed as after any write.
 */
export class DirectWriter {
  readonly #file: FileHandle
  readonly #buffer: Uint8Array
  #isRefused = false

  private constructor(file: FileHandle) {
    this.#file = file
    // The one kind of memory of which JavaScript knows that it begins at a border.
    this.#buffer = new Uint8Array(new WebAssembly.Memory({ initial: BUFFER_BYTES / WASM_PAGE_BYTES }).buffer)
  }

  /** Of a file that is there. Null where the system has no such way. */
  static async open(path: string): Promise<DirectWriter | null> {
    if (process.platform !== 'linux') return null
    let file: FileHandle | null = null
    try {
      file = await open(path, constants.O_WRONLY | constants.O_DIRECT | constants.O_NOFOLLOW)
      return new DirectWriter(file)
    } catch {
      await file?.close()
      return null
    }
  }

  /** Whether all of it was written. One at a time. */
  async write(position: number, data: Uint8Array): Promise<boolean> {
    if (this.#isRefused || position % BORDER_BYTES !== 0 || data.length % BORDER_BYTES !== 0) return false
    for (let from = 0; from < data.length; from += BUFFER_BYTES) {
      const piece = data.subarray(from, from + BUFFER_BYTES)
      this.#buffer.set(piece)
      if (!(await this.#writeBuffer(piece.length, position + from))) return false
    }
    return true
  }

  async #writeBuffer(length: number, position: number): Promise<boolean> {
    try {
      const { bytesWritten } = await this.#file.write(this.#buffer, 0, length, position)
      return bytesWritten === length
    } catch {
      this.#isRefused = true
      return false
    }
  }

  async close(): Promise<void> {
    await this.#file.close()
  }
}
