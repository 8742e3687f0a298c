import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'

/** A state machine that counts the bytes of its commands, so that a benchmark measures only Balsa. */
export function byteCounter() {
  let bytes = 0
  return {
    apply: (batch: readonly { command: Uint8Array }[]) => batch.map(({ command }) => (bytes += command.length)),
    query: () => bytes,
    snapshot: () => Readable.from([Buffer.from(String(bytes))]),
    restore: async (chunks: AsyncIterable<Uint8Array>) => void (bytes = Number(await text(chunks))),
  }
}
