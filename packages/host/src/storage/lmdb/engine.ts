import { BalsaError, invariant, messageOf } from '@balsa/raft'

export interface Transaction {
  done(): void
}

export interface RangeOptions {
  readonly start: string | undefined
  readonly end: string | undefined
  readonly reverse?: boolean
  readonly exclusiveStart?: boolean
  readonly inclusiveEnd?: boolean
  readonly values?: boolean
  readonly offset?: number
  readonly limit?: number
  readonly transaction?: Transaction
}

export interface ReadOptions {
  readonly transaction: Transaction
}

/**
 * A buffer that the library reads into again and again. Its `length` is that of the value, not its own. Without `isGlobal` it is another
 * one.
 */
export interface ReadBuffer extends Uint8Array {
  readonly isGlobal?: boolean
}

/** What is used of the library; its own types leave some of it out. */
export interface EngineTable {
  getBinary(key: string, options?: ReadOptions): Uint8Array | undefined
  getBinaryFast(key: string, options?: ReadOptions): ReadBuffer | undefined
  getRange(options: RangeOptions): Iterable<{ readonly key: string; readonly value: Uint8Array }>
  getKeys(options: RangeOptions): Iterable<string>
  getKeysCount(options: RangeOptions): number
  put(key: string, value: Uint8Array, options?: { readonly append?: boolean } | number): unknown
  remove(key: string): unknown
  ifVersion(key: string, version: number, run: () => void): Promise<boolean>
  batch(run: () => void): Promise<boolean>
  getStats(): {
    readonly entryCount: number
    readonly pageSize: number
    readonly treeBranchPageCount: number
    readonly treeLeafPageCount: number
    readonly overflowPages: number
  }
}

export interface EngineRoot extends EngineTable {
  openDB(options: object): EngineTable
  useReadTransaction(): Transaction
  resetReadTxn(): void
  backup(path: string, withoutGaps: boolean): Promise<void>
  getStats(): ReturnType<EngineTable['getStats']> & { readonly lastPageNumber: number; readonly mapSize: number }
  close(): Promise<void>
}

interface Engine {
  open(options: object): EngineRoot
}

let engine: Engine | null = null

/** Comes first; loaded only then, so that nobody else pays for it. IO_ERROR (fatal) when there is none for this machine. */
export async function loadEngine(): Promise<void> {
  try {
    engine ??= (await import('lmdb')) as unknown as Engine
  } catch (cause) {
    throw new BalsaError('IO_ERROR', `the storage engine LMDB cannot be loaded: ${messageOf(cause)}`, {
      cause,
      hint: 'It has prebuilt binaries for Linux, macOS and Windows on x64 and arm64. Install the optional dependencies too (npm ci without --omit=optional), and leave lmdb out of bundles (--external:lmdb).',
    })
  }
}

/** Opens a file of the engine, which has been loaded. */
export function openEngine(options: object): EngineRoot {
  invariant(engine !== null, 'the engine is loaded before a file is opened')
  return engine.open(options)
}
