/**
 * Writes a state as an etcd snapshot. A bbolt file starts with its size and its root page, so the pages are built twice: first to compute
 * those two, then to send them. A member therefore needs no disk space for a copy of the values.
 */
import { createHash } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { openDataDirectory } from '@balsa/host'
import { openTables } from '@balsa/host/internal'
import { type AuthState, type Backend, type BackendSnapshot, StateExport } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import { BoltWriter } from './bolt-writer.js'
import { bucketsOf } from './buckets.js'

export interface EtcdExportOptions {
  /** Replaces the state's users and roles. */
  readonly auth?: AuthState
  readonly signal: AbortSignal
  readonly onProgress?: (detail: string) => void
  /** Receives the next chunk. `remainingBytes` is the number of bytes that follow it, excluding the checksum. */
  readonly write: (chunk: Uint8Array, remainingBytes: number) => Promise<void>
}

const SLICE_MS = 2
const CHUNK_BYTES = 64 * 1024
const scratchInUse = new Set<string>()

/** Runs `use` with empty tables in the directory `PREFIX-N.tmp`. Names are reused, so the next run removes what a crash has left. */
export async function withScratchTables<Result>(prefix: string, use: (backend: Backend) => Promise<Result>): Promise<Result> {
  let path = `${prefix}-0.tmp`
  for (let slot = 1; scratchInUse.has(path); slot++) path = `${prefix}-${slot}.tmp`
  scratchInUse.add(path)
  try {
    await rm(path, { recursive: true, force: true })
    const { directory, backend } = await openTables(await openDataDirectory(path))
    try {
      return await use(backend)
    } finally {
      await directory.close()
    }
  } finally {
    await rm(path, { recursive: true, force: true }).finally(() => scratchInUse.delete(path))
  }
}

/** Writes the present state of `source`, and resolves to the SHA-256 with which the caller ends the file. */
export function writeEtcdSnapshot(
  source: Pick<Backend, 'snapshot'>,
  scratchPrefix: string,
  options: EtcdExportOptions,
): Promise<Uint8Array> {
  return withScratchTables(scratchPrefix, async (scratch) => {
    const tables = source.snapshot()
    return writeTables(tables, scratch, options).finally(() => tables.close())
  })
}

async function writeTables(
  tables: BackendSnapshot,
  scratch: Backend,
  { auth, signal, onProgress, write }: EtcdExportOptions,
): Promise<Uint8Array> {
  let sliceEndMs = 0
  const pause = (detail: () => string): Promise<void> | null => {
    if (performance.now() < sliceEndMs) return null
    signal.throwIfAborted()
    onProgress?.(detail())
    return nextIteration().then(() => void (sliceEndMs = performance.now() + SLICE_MS))
  }
  await tables.verify?.()
  const state = new StateExport(tables, scratch)
  await state.prepare(() => pause(() => `sorted ${scratch.appliedIndex} keys`))
  const layout = new BoltWriter()
  for (const _page of layout.body(bucketsOf(state, auth ?? state.auth))) await pause(() => `measured ${Math.floor(layout.bytes / 1e6)} MB`)
  const hash = createHash('sha256')
  const writer = new BoltWriter()
  const pending = [layout.head()]
  let written = 0
  for (const page of writer.body(bucketsOf(state, auth ?? state.auth))) {
    pending.push(page)
    await pause(() => `wrote ${Math.floor((100 * written) / layout.bytes)}%`)
    if (writer.bytes - written < CHUNK_BYTES && writer.bytes < layout.bytes) continue
    for (let rest = Buffer.concat(pending.splice(0)); rest.length > 0; rest = rest.subarray(CHUNK_BYTES)) {
      const chunk = rest.subarray(0, CHUNK_BYTES)
      hash.update(chunk)
      written += chunk.length
      await write(chunk, layout.bytes - written)
    }
  }
  invariant(writer.head().equals(layout.head()), 'both passes build the same file')
  // Verify the tables again before returning the checksum, so that a corrupt backup never looks complete.
  await tables.verify?.()
  return hash.digest()
}
