import type { Stats } from 'node:fs'
import * as inPool from 'node:fs/promises'
import { createSecureContext } from 'node:tls'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import * as withoutPool from '../fs/without-pool.js'
import { type ReadFile, readPemFile } from './pem.js'
import { readRevokedSerials } from './revocation-list.js'
import { secureContextOptions, type TlsOptions } from './tls-options.js'

export interface TlsFileNames {
  readonly cert: string
  readonly key: string
  readonly ca: string | null
  /** A certificate revocation list, in PEM or DER. */
  readonly crl?: string
  /** The certificate and key for outgoing connections. Default: `cert` and `key`. */
  readonly outgoing?: KeyPair
}

interface KeyPair {
  readonly cert: string
  readonly key: string
}

/** Rules for connections, beyond the choice of certificates. */
export interface TlsPolicy {
  /** An OpenSSL cipher list. */
  readonly ciphers?: string
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3'
  readonly maxVersion?: 'TLSv1.2' | 'TLSv1.3'
  /** The other side's certificate must have one of these common names. */
  readonly allowedNames?: readonly string[]
  /** The other side's certificate must be valid for one of these hosts. */
  readonly allowedHosts?: readonly string[]
  /** A connecting peer's certificate need not match its peer address. */
  readonly skipPeerHostCheck?: boolean
  /** Peers present no certificate. */
  readonly anonymousPeers?: boolean
  /** Outgoing connections accept any server certificate. This is needed when members use self-signed certificates. */
  readonly trustAnyServer?: boolean
  /** A client's common name does not log it in as a user. */
  readonly noCertificateLogin?: boolean
}

/** Certificates that may be replaced while they are in use. */
export interface TlsSource {
  readonly current: Required<Pick<TlsOptions, 'cert' | 'key'>> &
    TlsOptions & { readonly outgoing?: KeyPair; readonly revokedSerials?: ReadonlySet<string> }
  readonly policy?: TlsPolicy
  /** Calls `listener` whenever `current` is replaced. */
  onChange(listener: () => void): void
}

/** Throws CONFIG if this PEM certificate must not be used. */
type Check = (cert: string) => void

/** A group of files that are reloaded together. Groups are independent, so that an unusable file cannot delay a revocation. */
interface Part {
  readonly files: readonly string[]
  load(readFile: ReadFile): Promise<Partial<TlsSource['current']>>
  /** The `stampOf` value of the files as they were last loaded. */
  stamp?: string
  /** The `stampOf` value of the files when they were last reported as unusable. */
  refusedStamp?: string | undefined
}

/** How often the files are polled. Certificates are renewed days before they expire. */
const POLL_INTERVAL_MS = 10_000

/** A listener's certificate, key and CAs. They are reloaded when their files change, so that a renewal needs no restart. */
export class TlsFiles implements TlsSource {
  current: TlsSource['current']
  policy: TlsPolicy = {}
  readonly #parts: readonly Part[]
  readonly #listeners: (() => void)[] = []
  #timer: Timer | null = null
  #polling: Promise<boolean> | null = null
  #closed = false

  private constructor(parts: readonly Part[], current: TlsSource['current']) {
    this.#parts = parts
    this.current = current
  }

  /** Throws CONFIG if a file is unreadable or not PEM, if the key does not match the certificate, or if `check` throws it. */
  static async read(names: TlsFileNames, check: Check = () => undefined): Promise<TlsFiles> {
    const parts = partsOf(names, check)
    const current = { cert: '', key: '' }
    for (const part of parts) {
      part.stamp = await stampOf(part, withoutPool.stat)
      Object.assign(current, await part.load(withoutPool.readFile))
    }
    return new TlsFiles(parts, current)
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /**
   * Starts polling the files. Calls `onReload` with null after a reload, or with the error for an unusable file, whose previous contents
   * stay in use. Calls `same` if nothing has changed.
   */
  watch(clock: Clock, onReload: (failure: BalsaError | null) => void, same: () => void = () => undefined): void {
    this.#timer = clock.setTimer(POLL_INTERVAL_MS, () => {
      void this.refresh().then(
        (changed) => (changed ? onReload(null) : same()),
        (error: unknown) => onReload(error instanceof BalsaError ? error : new BalsaError('CONFIG', String(error))),
      )
      if (!this.#closed) this.watch(clock, onReload, same)
    })
  }

  close(): void {
    this.#closed = true
    this.#timer?.cancel()
  }

  /**
   * Reloads changed files, and returns whether there were any. Throws CONFIG like `read`, once per change. Concurrent calls share one
   * check.
   */
  refresh(): Promise<boolean> {
    this.#polling ??= this.#poll().finally(() => (this.#polling = null))
    return this.#polling
  }

  /** Unlike `read`, this uses Node's thread pool: a renewal can wait there, and a hung network mount must not block the member. */
  async #poll(): Promise<boolean> {
    const changes: Partial<TlsSource['current']> = {}
    const failures: unknown[] = []
    for (const part of this.#parts) {
      const stamp = await stampOf(part, inPool.stat)
      if (stamp === part.stamp) continue
      try {
        // Retry an unusable part at every poll: its permissions may have been corrected, or its certificate may have become valid.
        Object.assign(changes, await part.load(inPool.readFile))
        part.stamp = stamp
        part.refusedStamp = undefined
      } catch (error) {
        if (stamp !== part.refusedStamp) failures.push(error)
        part.refusedStamp = stamp
      }
    }
    const changed = Object.keys(changes).length > 0
    if (changed) {
      this.current = { ...this.current, ...changes }
      for (const listener of this.#listeners) listener()
    }
    if (failures.length > 0) throw failures.length === 1 ? failures[0] : new BalsaError('CONFIG', failures.map(messageOf).join('; '))
    return changed
  }
}

/** Returns a value that changes when a file is written or replaced. It includes the ctime, because a copy may keep the size and mtime. */
async function stampOf({ files }: Part, stat: (file: string) => Promise<Stats>): Promise<string> {
  const stats = []
  // One at a time, so that a hung mount takes only one thread of the pool.
  for (const file of files) stats.push(await stat(file).catch(() => null))
  return stats.map((each) => (each === null ? '' : `${each.ino} ${each.size} ${each.mtimeMs} ${each.ctimeMs}`)).join()
}

function partsOf({ cert, key, ca, crl, outgoing }: TlsFileNames, check: Check): readonly Part[] {
  const loadOwn = async (read: ReadFile): Promise<KeyPair> => {
    const pair = await loadPair({ cert, key }, read)
    check(pair.cert)
    return pair
  }
  const parts: Part[] = [{ files: [cert, key], load: loadOwn }]
  if (ca !== null) parts.push({ files: [ca], load: async (read) => ({ ca: await readPemFile(ca, 'CERTIFICATE', read) }) })
  if (outgoing !== undefined)
    parts.push({ files: [outgoing.cert, outgoing.key], load: async (read) => ({ outgoing: await loadPair(outgoing, read) }) })
  if (crl !== undefined) parts.push({ files: [crl], load: async (read) => ({ revokedSerials: await readRevokedSerials(crl, read) }) })
  return parts
}

async function loadPair({ cert, key }: KeyPair, read: ReadFile): Promise<KeyPair> {
  const pair = { cert: await readPemFile(cert, 'CERTIFICATE', read), key: await readPemFile(key, 'PRIVATE KEY', read) }
  try {
    createSecureContext(secureContextOptions(pair))
  } catch (error) {
    throw new BalsaError('CONFIG', `${cert} and ${key} cannot be used: ${messageOf(error)}`, { cause: error })
  }
  return pair
}
