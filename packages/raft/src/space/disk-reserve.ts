/**
 * A file that reserves disk space. Deleting keys and compacting are writes too, so a member that is out of space could otherwise never free
 * any. The file is named like a spare log segment, which every release removes on startup.
 */
import type { Random } from '../ports/clock.js'
import type { FileSystem } from '../ports/file-system.js'
import { diskFullBehind } from './disk-space.js'

const NAME = 'spare-0.tmp'
/** The reserve file is synced after this many bytes, because many dirty pages would delay the log's next fsync. */
const CHUNK_BYTES = 1024 * 1024
/** V8 optimizes a short loop that is called often much sooner than one long loop. */
const WORDS_PER_CALL = 64

export interface ReservePorts {
  /** Must fail on a full disk, not wait. */
  readonly fileSystem: FileSystem
  readonly directory: string
  readonly random: Random
}

/** The reserve holds random data, because a compressing file system would allocate nothing for zeros. */
function noiseOf(bytes: number, random: Random): ArrayBuffer {
  const noise = new Int32Array(Math.ceil(bytes / 4))
  let word = (random.next() * 2 ** 32) | 1
  for (let at = 0; at < noise.length; at += WORDS_PER_CALL) word = fillNoise(noise, at, Math.min(noise.length, at + WORDS_PER_CALL), word)
  return noise.buffer
}

/** Marsaglia's xorshift. Returns the last word, which is the seed of the next ones. */
function fillNoise(noise: Int32Array, from: number, to: number, seed: number): number {
  let word = seed
  for (let at = from; at < to; at++) {
    word ^= word << 13
    word ^= word >>> 17
    noise[at] = word ^= word << 5
  }
  return word
}

/**
 * Changes the size of the reserve, or deletes it for 0 bytes. If it cannot grow, it returns to `heldBytes`, the size that its owner counts.
 * The owner never spends a reserve that it does not count.
 */
export async function resizeReserve(
  { fileSystem, directory, random }: ReservePorts,
  bytes: number,
  isCancelled = () => false,
  heldBytes = Infinity,
): Promise<void> {
  const path = `${directory}/${NAME}`
  const exists = await fileSystem.exists(path)
  if (bytes === 0) return exists ? fileSystem.remove(path) : undefined
  const noise = noiseOf(Math.min(CHUNK_BYTES, bytes), random)
  const handle = await fileSystem.open(path, exists ? 'readwrite' : 'create')
  let size: number | undefined
  try {
    size = await handle.size()
    if (size > bytes) await handle.truncate(bytes)
    for (let position = size; position < bytes && !isCancelled(); position += CHUNK_BYTES) {
      handle.write(position, new Uint8Array(noise, 0, Math.min(CHUNK_BYTES, bytes - position)))
      await handle.datasync()
    }
  } catch (error) {
    // Within a full quota, btrfs may refuse to shrink a file, but still removes it.
    const removeUncounted = () => (heldBytes === 0 ? fileSystem.remove(path) : undefined)
    if (size !== undefined) await handle.truncate(Math.min(size, heldBytes)).catch(removeUncounted)
    throw diskFullBehind(error)
  } finally {
    await handle.close()
  }
}
