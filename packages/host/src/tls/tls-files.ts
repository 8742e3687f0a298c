import { X509Certificate } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { createSecureContext } from 'node:tls'
import { BalsaError, type Clock, messageOf, type Timer } from '@balsa/raft'
import { holdsPem, type PemKind, secureContextOptions, type TlsOptions } from './tls-options.js'

/** Names of files in PEM. */
export interface TlsFileNames {
  readonly cert: string
  readonly key: string
  readonly ca: string | null
}

/** Certificates that may be replaced while they are in use. */
export interface TlsSource {
  readonly current: Required<Pick<TlsOptions, 'cert' | 'key'>> & TlsOptions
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
async function stampOf({ cert, key, ca }: TlsFileNames): Promise<string> {
  const parts = await Promise.all(
    [cert, key, ca].map(async (name) => {
      if (name === null) return ''
      const { ino, size, mtimeMs } = await stat(name)
      return `${ino} ${size} ${mtimeMs}`
    }),
  )
  return parts.join(', ')
}

async function load({ cert, key, ca }: TlsFileNames, check: Check): Promise<TlsSource['current']> {
  const loaded = {
    cert: await readPem(cert, 'CERTIFICATE'),
    key: await readPem(key, 'PRIVATE KEY'),
    ...(ca === null ? {} : { ca: await readPem(ca, 'CERTIFICATE') }),
  }
  try {
    createSecureContext(secureContextOptions(loaded))
  } catch (error) {
    throw new BalsaError('CONFIG', `${cert} and ${key} cannot be used: ${messageOf(error)}`, { cause: error })
  }
  check(loaded.cert)
  return loaded
}

async function readPem(file: string, what: PemKind): Promise<string> {
  let text: string
  try {
    text = await readFile(file, 'utf8')
  } catch (error) {
    throw new BalsaError('CONFIG', `${file} cannot be read: ${messageOf(error)}`, { cause: error })
  }
  if (!holdsPem(text, what)) throw new BalsaError('CONFIG', `${file} holds no ${what.toLowerCase()} in PEM`)
  if (what === 'CERTIFICATE') requireWhole(file, text)
  return text
}

/** TLS takes authorities up to the first one that it cannot read, and says nothing: a half-written file would lock everybody out. */
function requireWhole(file: string, text: string): void {
  try {
    for (const block of text.split(/(?=-----BEGIN )/)) if (/^-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/.test(block)) new X509Certificate(block)
  } catch (error) {
    throw new BalsaError('CONFIG', `${file} holds a certificate that is cut short or damaged: ${messageOf(error)}`, { cause: error })
  }
}
