import { createHash } from 'node:crypto'

const BLOCK_BYTES = 512
const LENGTH_BYTES = 8

/**
 * Writes the state, then pads it with zeros to whole blocks. The last eight bytes hold the state's length. Resolves to the SHA-256 of
 * everything written, which the caller appends. etcd's clients accept a snapshot only in this layout.
 */
export async function writeBackup(
  state: AsyncIterable<Uint8Array>,
  write: (chunk: Uint8Array, isLast: boolean) => Promise<void>,
): Promise<Uint8Array> {
  const hash = createHash('sha256')
  let bytes = 0
  for await (const chunk of state) {
    hash.update(chunk)
    bytes += chunk.length
    await write(chunk, false)
  }
  const padding = new Uint8Array(BLOCK_BYTES - ((bytes + LENGTH_BYTES) % BLOCK_BYTES) + LENGTH_BYTES)
  new DataView(padding.buffer).setBigUint64(padding.length - LENGTH_BYTES, BigInt(bytes))
  await write(padding, true)
  return new Uint8Array(hash.update(padding).digest())
}
