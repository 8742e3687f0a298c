import type { TableReader, WriteBatch } from '../backend/backend.js'
import type { Command } from '../model/command.js'
import type { CommandResult, RefusalCode } from '../model/result.js'
import { addedBytes, readAuth, writeAuth } from '../model/auth-codec.js'
import { type AuthChange, type AuthState, changed, NO_AUTH } from '../model/auth-state.js'
import { Authorizer, type KeysOfLease } from './authorizer.js'

interface SessionOwners {
  isOf(session: number, user: string): boolean
}

/**
 * The limit on the encoded auth state: a few thousand users and permissions. Every member keeps it in memory, and rewrites it whole after a
 * change.
 */
export const MAX_AUTH_BYTES: number = 512 * 1024

/** Holds the state machine's users and roles, saves them, and authorizes commands. */
export class Guard {
  #state: AuthState = NO_AUTH
  #bytes = 0
  #authorizer = new Authorizer()
  #unsaved = false
  #tables: TableReader | null = null
  readonly #listeners = new Set<() => void>()

  get state(): AuthState {
    return this.#state
  }

  get authorizer(): Authorizer {
    return this.#authorizer
  }

  /** Calls `listener` after each change has become visible. Returns a function that removes it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  load(tables: TableReader): void {
    this.#tables = tables
    const state = readAuth(tables)
    this.#take(state, this.#bytesWith(state))
    this.#unsaved = false
    for (const listener of this.#listeners) listener()
  }

  /** Returns a refusal code if the command's user may not run the command or use its session, or else null. */
  refusalOf(command: Command, leases: KeysOfLease | TableReader, sessions: SessionOwners): RefusalCode | null {
    if (!this.#authorizer.enabled) return null
    const refusal = this.#authorizer.ofCommand(command, leases)
    if (refusal !== null) return refusal
    const session = 'session' in command ? command.session : 'stamp' in command ? command.stamp?.session : undefined
    return session === undefined || sessions.isOf(session, command.user ?? '') ? null : 'SESSION_EXPIRED'
  }

  change(change: AuthChange): CommandResult {
    const next = changed(this.#state, change)
    if (typeof next === 'string') return { type: 'refused', code: next }
    const bytes = this.#bytesWith(next)
    if (bytes > MAX_AUTH_BYTES) return { type: 'refused', code: 'TOO_LARGE' }
    this.#unsaved ||= next !== this.#state
    this.#take(next, bytes)
    return { type: 'advanced' }
  }

  save(batch: Pick<WriteBatch, 'put'>): void {
    if (this.#unsaved) writeAuth(batch, this.#state)
  }

  /** Notifies the listeners if users or roles have changed. Call it once the batch is visible. */
  saved(): void {
    if (!this.#unsaved) return
    this.#unsaved = false
    for (const listener of this.#listeners) listener()
  }

  #bytesWith(next: AuthState): number {
    return this.#bytes + addedBytes(this.#state, next)
  }

  #take(state: AuthState, bytes: number): void {
    if (state === this.#state) return
    this.#bytes = bytes
    this.#state = state
    this.#authorizer = new Authorizer(state, this.#tables)
  }
}
