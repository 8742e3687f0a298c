import type { MemoryBackend } from '../backend/memory-backend.js'

/** Counts the history blocks that are read from now on. */
export function countBlocksRead(backend: MemoryBackend): { readonly blocks: number } {
  const read = { blocks: 0 }
  const page = backend.page.bind(backend)
  backend.page = (table, range, limit) => {
    const found = page(table, range, limit)
    if (table === 'history') read.blocks += found.length
    return found
  }
  return read
}
