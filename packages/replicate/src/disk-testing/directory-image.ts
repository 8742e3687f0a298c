/** Copies of a directory as a killed process would leave it, and the temporary directories in which they are opened. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'

/** The contents of each file by its relative path, and null for a folder. A folder comes before its files. */
export type DirectoryImage = ReadonlyMap<string, Buffer | null>

export const NO_FILES: DirectoryImage = new Map()

const MAX_READS = 1000

function* entriesOf(directory: string, folder: string): Generator<[string, Buffer | null]> {
  for (const entry of readdirSync(join(directory, folder), { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.isFile()) yield [path, readFileSync(join(directory, path))]
    if (!entry.isDirectory()) continue
    yield [path, null]
    yield* entriesOf(directory, path)
  }
}

/** Returns null if a file has been removed since it was listed. */
function tryRead(directory: string): DirectoryImage | null {
  try {
    return new Map(entriesOf(directory, ''))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

/** Reads until two passes agree, because another thread may be writing. Returns `known` itself if nothing has changed since. */
export function imageOf(directory: string, known: DirectoryImage | null = null): DirectoryImage {
  for (let [last, reads] = [known, 0]; reads < MAX_READS; reads++) {
    const image = tryRead(directory)
    if (last !== null && isDeepStrictEqual(image, last)) return last
    last = image
  }
  throw new Error(`cannot copy ${directory}: it is gone, or its files never stop changing`)
}

export class TemporaryDirectories {
  #root: string | null = null

  /** Returns a new directory that holds the image. */
  create(image: DirectoryImage): string {
    this.#root ??= mkdtempSync(join(tmpdir(), 'balsa-machine-'))
    const directory = mkdtempSync(join(this.#root, 'state-'))
    for (const [path, bytes] of image) {
      if (bytes === null) mkdirSync(join(directory, path))
      else writeFileSync(join(directory, path), bytes)
    }
    return directory
  }

  removeAll(): void {
    if (this.#root !== null) rmSync(this.#root, { recursive: true, force: true })
  }
}
