import type { MemberStatus } from '@balsa/kv'
import {
  type AnswerOf,
  type Authorizer,
  bytesEqual,
  type CommandResult,
  type Guard,
  type GuardedWatcher,
  type KvAnswer,
  type KvQuery,
  type Principal,
  type RefusalCode,
  refusalError,
  type Watches,
  type WatchRequest,
} from '@balsa/machine/internal'
import type { AgedAnswer, BalsaError } from '@balsa/raft'
import { type AccessGate, GATE } from '../access-gate.js'
import type { ClientCommand, MemberStore, ReadOptions, StoreCallOptions, WriteOptions } from './member-store.js'
import { excessOf, type RequestLimits } from './request-limits.js'

export interface GuardedStoreOptions {
  readonly store: MemberStore
  readonly guard: Guard
  readonly principal: Principal
  /** The request limits to enforce. Default: only the limits of the data model. */
  readonly limits?: RequestLimits | undefined
  readonly [GATE]?: AccessGate | undefined
}

/** A principal's authentication. A new password, a new token secret or the user's deletion invalidates it. */
class Authentication {
  readonly #guard: Guard
  readonly #principal: Principal
  readonly #passwordRevision: number | undefined
  readonly #secret: Uint8Array

  constructor(guard: Guard, principal: Principal) {
    this.#guard = guard
    this.#principal = principal
    this.#passwordRevision = this.#presentRevision
    this.#secret = guard.state.secret
  }

  refusalBy(rule: (authorizer: Authorizer, principal: Principal) => RefusalCode | null): RefusalCode | null {
    const { authorizer } = this.#guard
    return authorizer.enabled && !this.#holds ? 'UNAUTHENTICATED' : rule(authorizer, this.#principal)
  }

  get #holds(): boolean {
    // Anonymous clients have no credentials. Members ('') are not checked here, because an authentication change closes their connections.
    if (this.#principal === null || this.#principal === '') return true
    return this.#presentRevision === this.#passwordRevision && bytesEqual(this.#guard.state.secret, this.#secret)
  }

  get #presentRevision(): number | undefined {
    return this.#guard.state.users.get(this.#principal ?? '')?.passwordRevision
  }
}

/** Wraps the store for one principal, and checks request limits and that principal's permissions. */
export class GuardedStore implements MemberStore {
  readonly clusterId: number
  readonly memberId: number
  readonly watches: Watches
  readonly #store: MemberStore
  readonly #limits: RequestLimits | undefined
  readonly #guard: Guard
  readonly #principal: Principal
  readonly #authentication: Authentication
  readonly #gate: AccessGate | undefined

  constructor({ store, guard, principal, limits, [GATE]: gate }: GuardedStoreOptions) {
    this.#gate = gate
    this.#limits = limits
    this.#store = store
    this.#guard = guard
    this.#principal = principal
    this.#authentication = new Authentication(guard, principal)
    this.clusterId = store.clusterId
    this.memberId = store.memberId
    this.watches = new GuardedWatches(store.watches, guard, this.#authentication, principal === '' ? undefined : gate)
  }

  term(): number {
    return this.#store.term()
  }

  revision(): number {
    return this.#store.revision()
  }

  status(): MemberStatus {
    return this.#store.status()
  }

  whenRecovered(options: StoreCallOptions): Promise<void> | null {
    return this.#atGate(options) ?? this.#store.whenRecovered?.(options) ?? null
  }

  onBehind(listener: (error: BalsaError) => void): () => void {
    return this.#store.onBehind?.(listener) ?? (() => undefined)
  }

  /**
   * Checks permissions before the read, to save work, and again after it, because a revocation may be applied meanwhile. Before it denies a
   * read, the member catches up as it would for that read, in case the permission was granted recently.
   */
  async readWithAge<Query extends KvQuery>(query: Query, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Query>>> {
    const rule = (authorizer: Authorizer, principal: Principal): RefusalCode | null => authorizer.ofQuery(principal, query)
    if (this.#authentication.refusalBy(rule) === 'PERMISSION_DENIED') await this.#store.readWithAge({ type: 'stats' }, options)
    this.#authorize(rule)
    const aged = await this.#store.readWithAge(query, options)
    const closed = query.type === 'stats' ? null : this.#atGate(options)
    if (closed !== null) await closed
    this.#authorize(rule)
    const answer: KvAnswer = aged.answer
    if (answer.type === 'lease') this.#authorize((authorizer, principal) => authorizer.ofLeaseKeys(principal, answer.lease?.keys ?? []))
    return aged
  }

  /** Records the user in the command. The state machine checks permissions at the command's place in the log. */
  execute(command: ClientCommand, options: WriteOptions): Promise<CommandResult> {
    const excess = this.#limits === undefined ? null : excessOf(command, this.#limits)
    if (excess !== null) return Promise.reject(excess)
    if (!this.#guard.authorizer.enabled) {
      const result = this.#store.execute(command, options)
      if (this.#principal !== '' || this.#gate?.isCaughtUp !== false) return result
      // The member's own callers skip the gate, so their write may overtake the entry that enables authentication. Repeat it with the user.
      return result.then((first) => (this.#lacksUser(first) ? this.execute(command, options) : first))
    }
    const refusal = this.#authentication.refusalBy((authorizer, principal) => authorizer.ofUser(principal))
    if (this.#principal === null || refusal !== null) return Promise.reject(refusalError(refusal ?? 'UNAUTHENTICATED'))
    // When a member acts for a user, keep that user's name. Otherwise the command would run with unrestricted permissions.
    const user = this.#principal === '' ? (command.user ?? '') : this.#principal
    return this.#store.execute({ ...command, user }, { ...options, encoded: undefined })
  }

  #lacksUser(result: CommandResult): boolean {
    return result.type === 'refused' && result.code === 'UNAUTHENTICATED' && this.#guard.authorizer.enabled
  }

  /** No result leaves while the gate is closed. An adapter has passed it before, but it closes again when a lone member finds a leader. */
  #atGate({ untilMs }: StoreCallOptions): Promise<void> | null {
    return this.#principal === '' || this.#gate?.isCaughtUp !== false ? null : this.#gate.wait({ untilMs, patient: true })
  }

  #authorize(rule: (authorizer: Authorizer, principal: Principal) => RefusalCode | null): void {
    const refusal = this.#authentication.refusalBy(rule)
    if (refusal !== null) throw refusalError(refusal)
  }
}

/** Rechecks open watches on each change of users or roles. A watch that loses its permission sees no later event. */
class GuardedWatches implements Watches {
  readonly #watches: Watches
  readonly #guard: Guard
  readonly #authentication: Authentication
  readonly #gate: AccessGate | undefined

  constructor(watches: Watches, guard: Guard, authentication: Authentication, gate: AccessGate | undefined) {
    this.#gate = gate
    this.#watches = watches
    this.#guard = guard
    this.#authentication = authentication
  }

  get revision(): number {
    return this.#watches.revision
  }

  get areCaughtUp(): boolean {
    return this.#watches.areCaughtUp && this.#gate?.isCaughtUp !== false
  }

  open(request: WatchRequest, onReady: () => void, onCompaction?: () => void): GuardedWatcher {
    const refusalNow = (): RefusalCode | null =>
      this.#authentication.refusalBy((authorizer, principal) => authorizer.ofWatch(principal, request))
    let refusal = refusalNow()
    // Open no real watcher for a refused watch: even without events, its position would reveal when keys in its range were written.
    if (refusal !== null) return refusedWatcher(refusal)
    const inner = this.#watches.open(request, onReady, onCompaction)
    const close = (): void => {
      forget()
      inner.close()
    }
    const forget = this.#guard.onChange(() => {
      refusal = refusalNow()
      if (refusal === null) return
      close()
      onReady()
    })
    return {
      get refusal() {
        return refusal
      },
      get position() {
        return refusal === null ? inner.position : 0
      },
      pull: (maxBytes) => (refusal === null ? inner.pull(maxBytes) : { type: 'refused', code: refusal }),
      close,
    }
  }
}

const refusedWatcher = (code: RefusalCode): GuardedWatcher => ({
  refusal: code,
  position: 0,
  pull: () => ({ type: 'refused', code }),
  close: () => undefined,
})
