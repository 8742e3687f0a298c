import { stat } from 'node:fs/promises'
import { createSecureContext } from 'node:tls'
import { BalsaError, type Clock, messageOf, type Timer } from '@balsa/raft'
import { readPemFile } from './pem.js'
import { readRevokedSerials } from './x509.js'
import { secureContextOptions, type TlsOptions } from './tls-options.js'

/** Names of files in PEM. */
export interface TlsFileNames {
  readonly cert: string
  readonly key: string
  readonly ca: string | null
  /** A certificate revocation list, in PEM or DER. */
  readonly crl?: string
  /** For outgoing connections. Default: `cert` and `key`. */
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
  /** Outgoing connections accept any certificate, as self-signed ones require. */
  readonly trustAnyServer?: boolean
  /** A client's common name does not log it in as a user. */
  readonly noCertificateLogin?: boolean
}

/** Certificates that may be replaced while they are in use. */
export interface TlsSource {
  readonly current: Required<Pick<TlsOptions, 'cert' | 'key'>> &
    TlsOptions & { readonly outgoing?: KeyPair; readonly revokedSerials?: ReadonlySet<string> }
  readonly policy?: TlsPolicy
  /** Called after each replacement. */
  onChange(listener: () => void): void
}

/** Throws CONFIG for a certificate, in PEM, that is not to be used. */
type Check = (cert: string) => void

/** Certificates are renewed days before they end. */
const LOOK_EVERY_MS = 10_000

/**
 * Certificate, key and authorities of a listener, read again when the files change: certificates that live for weeks are renewed without a
 * restart.
 */
export class TlsFiles implements TlsSource {
  current: TlsSource['current']
  policy: TlsPolicy = {}
  readonly #names: TlsFileNames
  readonly #listeners: (() => void)[] = []
  readonly #check: Check
  /** Of the files that are in use. */
  #stamp: string
  /** Of those that were told of last as unusable. */
  #refusedStamp: string | null = null
  #timer: Timer | null = null
  #looking: Promise<boolean> | null = null
  #closed = false

  private constructor(names: TlsFileNames, current: TlsSource['current'], stamp: string, check: Check) {
    this.#names = names
    this.#check = check
    this.current = current
    this.#stamp = stamp
  }

  /** Throws CONFIG (fatal): a file cannot be read, is not PEM, certificate and key do not belong together, or `check` does. */
  static async read(names: TlsFileNames, check: Check = () => undefined): Promise<TlsFiles> {
    const stamp = await stampOf(names).catch(() => '')
    return new TlsFiles(names, await load(names, check), stamp, check)
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /**
   * Looks at the files from now on. `tell`: of what was replaced (null), and of what cannot be used: then the old certificates stay.
   * `same`: there was nothing new.
   */
  watch(clock: Clock, tell: (failure: BalsaError | null) => void, same: () => void = () => undefined): void {
    this.#timer = clock.setTimer(LOOK_EVERY_MS, () => {
      void this.refresh().then(
        (changed) => (changed ? tell(null) : same()),
        (error: unknown) => tell(error instanceof BalsaError ? error : new BalsaError('CONFIG', String(error))),
      )
      if (!this.#closed) this.watch(clock, tell, same)
    })
  }

  close(): void {
    this.#closed = true
    this.#timer?.cancel()
  }

  /** Whether there was something new. Throws CONFIG as `read` does, once for each change. Callers during one look share its answer. */
  refresh(): Promise<boolean> {
    this.#looking ??= this.#look().finally(() => (this.#looking = null))
    return this.#looking
  }

  async #look(): Promise<boolean> {
    const stamp = await stampOf(this.#names).catch(() => '')
    if (stamp === this.#stamp) return false
    try {
      // Again at each look: rights may have been mended, or a certificate's time has come.
      this.current = await load(this.#names, this.#check)
    } catch (error) {
      if (stamp === this.#refusedStamp) return false
      this.#refusedStamp = stamp
      throw error
    }
    this.#stamp = stamp
    this.#refusedStamp = null
    for (const listener of this.#listeners) listener()
    return true
  }
}

/** What changes when a file is written or replaced. */
async function stampOf({ cert, key, ca, crl, outgoing }: TlsFileNames): Promise<string> {
  const parts = await Promise.all(
    [cert, key, ca, crl, outgoing?.cert, outgoing?.key].map(async (name) => {
      if (typeof name !== 'string') return ''
      const { ino, size, mtimeMs } = await stat(name)
      return `${ino} ${size} ${mtimeMs}`
    }),
  )
  return parts.join(', ')
}

async function load(names: TlsFileNames, check: Check): Promise<TlsSource['current']> {
  const { ca, crl, outgoing } = names
  const loaded = {
    ...(await loadPair(names)),
    ...(ca === null ? {} : { ca: await readPemFile(ca, 'CERTIFICATE') }),
    ...(outgoing === undefined ? {} : { outgoing: await loadPair(outgoing) }),
    ...(crl === undefined ? {} : { revokedSerials: await readRevokedSerials(crl) }),
  }
  check(loaded.cert)
  return loaded
}

async function loadPair({ cert, key }: KeyPair): Promise<KeyPair> {
  const pair = { cert: await readPemFile(cert, 'CERTIFICATE'), key: await readPemFile(key, 'PRIVATE KEY') }
  try {
    createSecureContext(secureContextOptions(pair))
  } catch (error) {
    throw new BalsaError('CONFIG', `${cert} and ${key} cannot be used: ${messageOf(error)}`, { cause: error })
  }
  return pair
}
