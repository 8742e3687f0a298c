/** How LMDB is configured, and the resources that it needs but does not check for. */
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { BalsaError } from '@balsa/raft'
import { fileError } from '../../fs/node-file-system.js'
import type { EngineOptions } from '../flush/writer-thread.js'
import { ADDRESS_SPACE_HINT } from './lmdb-errors.js'
import { DATABASE_OPTIONS } from './schema.js'

const MIB = 1024 * 1024
const MAX_DATABASES = 16
/**
 * How much of the list of free pages LMDB has at hand, in entries. As long as it finds no pages in a row in what it has, it takes in more
 * of the list, and moves much of what it has for each entry; and what it has taken in is written again with every transaction. A block of
 * the history wants pages in a row, and after puts to random keys free pages are single ones. With LMDB's own bounds (50,000 and 75,000)
 * this was 40 % of the CPU of transactions of 8192 puts. What is not found in so much comes from the end of the file, and is in a row when
 * it is free again.
 */
const MOST_FREE_TO_LOAD = 8192
/**
 * None of it is kept for the next transaction. LMDB (3.5.9) writes only those pieces of a list that it has kept which it believes to have
 * changed, and can be wrong: it has ended the process for a piece that was not there. A list that was just loaded is written as a whole.
 */
const MOST_FREE_TO_RETAIN = 0
/** Concurrent read transactions: every long range read has one. */
const MAX_READERS = 8192
const READER_SLOT_BYTES = 64
/** Address space, not memory. Large enough that the map rarely has to grow; on Windows the file itself would be that large. */
const MAP_BYTES: number = process.platform === 'win32' ? 256 * MIB : 65_536 * MIB
/** Under a limit, one file starts with this share of what is left: copies, received files and threads need address space too. */
const MAP_SHARE = 1 / 8

/** Bytes left under `ulimit -v`. Infinite if there is no limit or the system does not report it. */
function freeAddressSpace(): number {
  try {
    const limit = /^Max address space\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]
    if (limit === undefined) return Number.POSITIVE_INFINITY
    return Number(limit) - 1024 * Number(/^VmSize:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? 0)
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

/** LMDB grows its map by mapping twice the file again, and crashes if that fails. Throws IO_ERROR shortly before it would. */
export function requireAddressSpace(path: string, neededBytes: number, mappedBytes: number): void {
  if (neededBytes < mappedBytes || 2 * neededBytes < freeAddressSpace()) return
  throw new BalsaError('IO_ERROR', `cannot grow ${path} to ${Math.ceil(neededBytes / MIB)} MiB: the address space limit is reached`, {
    hint: ADDRESS_SPACE_HINT,
  })
}

const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0

/** LMDB would create a sparse lock file and write it through a mapping, which raises SIGBUS on a full disk. */
export function allocateLockFile(path: string): void {
  const lock = `${path}-lock`
  try {
    const missingBytes = MAX_READERS * READER_SLOT_BYTES - sizeOf(lock)
    if (missingBytes > 0) writeFileSync(lock, new Uint8Array(missingBytes), { mode: 0o600, flag: 'a' })
  } catch (cause) {
    throw fileError('write', lock, cause)
  }
}

function initialMapBytes(path: string): number {
  const free = freeAddressSpace()
  const bytes = Math.max(Math.min(MAP_BYTES, free * MAP_SHARE), Math.min(2 * sizeOf(path), MAP_BYTES, free / 2))
  return Math.ceil(bytes / MIB) * MIB
}

export function engineOptions(path: string, noSync: boolean, mapBytes: number = initialMapBytes(path)): EngineOptions {
  return {
    path,
    noSubdir: true,
    permissionsMode: 0o600,
    maxDbs: MAX_DATABASES,
    maxReaders: MAX_READERS,
    mapSize: mapBytes,
    // A resolved write is then durable, in order. With overlapping syncs LMDB also trusts a sync that follows a failed one.
    // `useWritemap` must stay off too: with it, a full disk kills the process.
    overlappingSync: false,
    noSync,
    // A random read needs one page; reading ahead only pushes others out.
    noReadAhead: true,
    maxFreeSpaceToLoad: MOST_FREE_TO_LOAD,
    maxFreeSpaceToRetain: MOST_FREE_TO_RETAIN,
    eventTurnBatching: false,
    ...DATABASE_OPTIONS,
  }
}
