import {
  type AnswerOf,
  type Authorizer,
  bytesEqual,
  type CommandResult,
  type Guard,
  type GuardedWatcher,
  type KvAnswer,
  type KvQuery,
  type MemberStatus,
  type Principal,
  type RefusalCode,
  refusalError,
  type Watches,
  type WatchRequest,
} from '@balsa/kv'
import type { AgedAnswer } from '@balsa/raft'
import type { ClientCommand, MemberStore, ReadOptions, WriteOptions } from './member-store.js'
import { excessOf, type RequestLimits } from './request-limits.js'

export interface GuardedStoreOptions {
  readonly store: MemberStore
  readonly guard: Guard
  readonly principal: Principal
  /** Default: only the limits of the data model. */
  readonly limits?: RequestLimits | undefined
}

/** Somebody as he has proved himself: with another password or secret of the members, or after his end, he has to do it again. */
class Standing {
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
    // Strangers have proved nothing; members prove themselves for each connection, which ends when they have to do it again.
    if (this.#principal === null || this.#principal === '') return true
    return this.#presentRevision === this.#passwordRevision && bytesEqual(this.#guard.state.secret, this.#secret)
  }

  get #presentRevision(): number | undefined {
    return this.#guard.state.users.get(this.#principal ?? '')?.passwordRevision
  }
}

/** The store for somebody: with what he may not do refused. */
export class GuardedStore implements MemberStore {
  readonly clusterId: number
  readonly memberId: number
  readonly watches: Watches
  readonly #store: MemberStore
  readonly #limits: RequestLimits | undefined
  readonly #guard: Guard
  readonly #principal: Principal
  readonly #standing: Standing

  constructor({ store, guard, principal, limits }: GuardedStoreOptions) {
    this.#limits = limits
    this.#store = store
    this.#guard = guard
    this.#principal = principal
    this.#standing = new Standing(guard, principal)
    this.clusterId = store.clusterId
    this.memberId = store.memberId
    this.watches = new GuardedWatches(store.watches, guard, this.#standing)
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

  /**
   * Asked before, to spare the work, and after: a right that was taken away before the read began may not have been so here until then. Nor
   * one that was granted: it is refused by a state that is as new as the answer would be.
   */
  async readWithAge<Query extends KvQuery>(query: Query, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Query>>> {
    const rule = (authorizer: Authorizer, principal: Principal): RefusalCode | null => authorizer.ofQuery(principal, query)
    if (this.#standing.refusalBy(rule) === 'PERMISSION_DENIED') await this.#store.readWithAge({ type: 'stats' }, options)
    this.#demand(rule)
    const aged = await this.#store.readWithAge(query, options)
    this.#demand(rule)
    const answer: KvAnswer = aged.answer
    if (answer.type === 'lease') this.#demand((authorizer, principal) => authorizer.ofLeaseKeys(principal, answer.lease?.keys ?? []))
    return aged
  }

  /** Whether it may be done is decided where it is done: in the state machine. */
  execute(command: ClientCommand, options: WriteOptions): Promise<CommandResult> {
    const excess = this.#limits === undefined ? null : excessOf(command, this.#limits)
    if (excess !== null) return Promise.reject(excess)
    if (!this.#guard.authorizer.enabled) return this.#store.execute(command, options)
    const refusal = this.#standing.refusalBy((authorizer, principal) => authorizer.ofUser(principal))
    if (this.#principal === null || refusal !== null) return Promise.reject(refusalError(refusal ?? 'UNAUTHENTICATED'))
    // What a member asks for somebody stays that one's: under the members' own name it would have every right.
    const user = this.#principal === '' ? (command.user ?? '') : this.#principal
    return this.#store.execute({ ...command, user }, { ...options, encoded: undefined })
  }

  #demand(rule: (authorizer: Authorizer, principal: Principal) => RefusalCode | null): void {
    const refusal = this.#standing.refusalBy(rule)
    if (refusal !== null) throw refusalError(refusal)
  }
}

/** Watches last: whoever loses the right is told with the next change of users and roles, and hears of nothing after it. */
class GuardedWatches implements Watches {
  readonly #watches: Watches
  readonly #guard: Guard
  readonly #standing: Standing

  constructor(watches: Watches, guard: Guard, standing: Standing) {
    this.#watches = watches
    this.#guard = guard
    this.#standing = standing
  }

  get revision(): number {
    return this.#watches.revision
  }

  get areCaughtUp(): boolean {
    return this.#watches.areCaughtUp
  }

  open(request: WatchRequest, onReady: () => void): GuardedWatcher {
    const refusalNow = (): RefusalCode | null => this.#standing.refusalBy((authorizer, principal) => authorizer.ofWatch(principal, request))
    let refusal = refusalNow()
    // Even without events, the position of a watcher tells when keys of its range were written.
    if (refusal !== null) return refusedWatcher(refusal)
    const inner = this.#watches.open(request, onReady)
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
