/**
 * Records which locks an opening of a single node has taken, for abandoned-locks.ts. The record is an empty file in the data directory:
 *
 *     lock-FIRST-END-TOKEN.leases
 *
 * The opening with that token numbers its lock leases from FIRST up to END, in hexadecimal. The file's modification time is that of the
 * last grant or renewal of one. A failure to write the file is ignored, and the locks then expire like a client's.
 *
 * For example, the first lock of `web` creates a file for 1,024 leases. Its next 1,023 locks only update the file's time, and the one after
 * them renames the file to a larger END.
 */
import { readdirSync, renameSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { NodeRandom } from '@balsa/host'
import { drawLockLease, isLockLease, type LockLedger } from '@balsa/machine/internal'
import { syncName } from '../restore/sync-name.js'

/** The file's time may be this much older than the last grant. */
export const TOUCH_INTERVAL_MS = 100
const FIRST_COUNT = 1024n
const NAME = /^lock-([\da-f]+)-([\da-f]+)-(\w+)\.leases$/

export interface LedgerFile {
  readonly path: string
  readonly first: bigint
  readonly end: bigint
  readonly token: string
}

export function listLedgers(dataDir: string): LedgerFile[] {
  return readdirSync(dataDir).flatMap((name) => {
    const [, first, end, token] = NAME.exec(name) ?? []
    return token === undefined ? [] : [{ path: join(dataDir, name), first: BigInt(`0x${first}`), end: BigInt(`0x${end}`), token }]
  })
}

/** Draws the first id, with room for more locks than a process can take. */
function drawFirst(): bigint {
  const id = drawLockLease(new NodeRandom())
  return isLockLease(id + 2n ** 42n) ? id : drawFirst()
}

export class FileLedger implements LockLedger {
  readonly #dataDir: string
  readonly #token: string
  readonly #first = drawFirst()
  #next = this.#first
  #end = this.#first
  /** Null until the file exists. */
  #path: string | null = null
  #touchedMs = -Infinity

  constructor(dataDir: string, token: string) {
    this.#dataDir = dataDir
    this.#token = token
  }

  nextLease(): bigint {
    if (this.#next === this.#end) {
      this.#end += this.#end - this.#first + FIRST_COUNT
      this.#record()
    }
    this.#touch()
    return this.#next++
  }

  #touch(): void {
    const now = new Date()
    if (Math.abs(now.getTime() - this.#touchedMs) < TOUCH_INTERVAL_MS) return
    this.#touchedMs = now.getTime()
    if (this.#path === null) return this.#record()
    try {
      utimesSync(this.#path, now, now)
    } catch {
      this.#path = null
    }
  }

  /** Synchronous, so that the file names a lease before the store has it. */
  #record(): void {
    const path = join(this.#dataDir, `lock-${this.#first.toString(16)}-${this.#end.toString(16)}-${this.#token}.leases`)
    try {
      if (this.#path !== null) renameSync(this.#path, path)
      writeFileSync(path, '', { mode: 0o600 })
      this.#path = path
      syncName(path).catch(() => undefined)
    } catch {
      this.#path = null
    }
  }
}
