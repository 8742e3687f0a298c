/** The client certificates for `connect`. They are needed only to dial, so the files are read and checked for expiry on each dial. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { TlsOptions } from '@balsa/host'
import { expiryNotice, requireTls } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'

export type ClientTlsPaths = { readonly [Name in keyof TlsOptions]?: string | undefined }

export class ClientCredentials {
  readonly #paths: readonly (readonly [name: string, path: string])[]
  readonly #warned = new Set<string>()
  #current: TlsOptions

  /** Loads the files. Throws INVALID if they are unusable. */
  constructor(contents: TlsOptions = {}, paths: ClientTlsPaths = {}) {
    this.#paths = Object.entries(paths).flatMap(([name, path]) => (path === undefined ? [] : [[name, resolve(path)] as const]))
    if (this.#paths.some(([, path]) => path.includes('-----BEGIN')))
      throw new BalsaError('INVALID', 'connect: tlsFiles takes paths; pass contents as tls')
    this.#current = contents
    this.#reload()
  }

  /** Reloads the files. If they are unusable, for example midway through a renewal, the previous certificates stay in use. */
  get current(): TlsOptions {
    try {
      this.#reload()
    } catch (error) {
      this.#warn(`cannot reload the TLS files; keeping the previous ones: ${messageOf(error)}`)
    }
    this.#warn(this.#notice)
    return this.#current
  }

  /** Adds an expiry notice to DEADLINE errors, because a server drops a client with an expired certificate without giving a reason. */
  explain(error: unknown): unknown {
    const notice = this.#notice
    if (notice === null || !(error instanceof BalsaError) || error.code !== 'DEADLINE') return error
    return new BalsaError(error.code, `${error.message}; ${notice}`, { hint: error.hint, cause: error })
  }

  get #notice(): string | null {
    return expiryNotice({ cert: this.#current.cert ?? '' }, Date.now())
  }

  #reload(): void {
    if (this.#paths.length === 0) return
    try {
      const tls = { ...this.#current, ...Object.fromEntries(this.#paths.map(([name, path]) => [name, readFileSync(path)])) }
      requireTls(tls, 'INVALID')
      this.#current = tls
    } catch (cause) {
      throw new BalsaError('INVALID', `tlsFiles: ${messageOf(cause).replace(/^tls: /, '')}`, { cause })
    }
  }

  #warn(text: string | null): void {
    if (text === null || this.#warned.has(text)) return
    this.#warned.add(text)
    process.emitWarning(`connect: ${text}`, 'BalsaWarning')
  }
}
