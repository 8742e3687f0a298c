import { ByteWriter } from '@balsa/util/internal'

/** One frame buffer for all peer connections. Sharing is safe because the frames of a write are encoded synchronously. */
export const writer: ByteWriter = new ByteWriter()

/** Returns a copy of the writer's frames and empties it. A small copy comes from Node's buffer pool, so a heartbeat allocates nothing. */
export function takeFrames(): Buffer {
  const frames = Buffer.allocUnsafe(writer.length)
  frames.set(writer.view())
  writer.reset()
  return frames
}
