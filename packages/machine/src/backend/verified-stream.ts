import type { BackendSnapshot } from './backend.js'
import { ReaderSnapshot } from './read-through.js'

/**
 * Returns the stream that `encode` makes from `tables`. The tables are verified before the first chunk and again before the last, so a
 * backup of corrupt tables never completes. `encode` gets a snapshot that it may close.
 */
export function verifiedStream(
  tables: BackendSnapshot,
  encode: (tables: BackendSnapshot) => AsyncIterable<Uint8Array>,
): AsyncIterable<Uint8Array> {
  return tables.verify === undefined ? encode(tables) : withVerification(tables, encode(new ReaderSnapshot(tables.appliedIndex, tables)))
}

async function* withVerification(tables: BackendSnapshot, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    await tables.verify?.()
    let held: Uint8Array | undefined
    for await (const chunk of chunks) {
      if (held !== undefined) yield held
      held = chunk
    }
    await tables.verify?.()
    if (held !== undefined) yield held
  } finally {
    tables.close()
  }
}
