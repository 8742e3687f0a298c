import {
  type LockRequest,
  type LockResponseInit,
  LockService as LockMethods,
  type UnlockRequest,
  type UnlockResponseInit,
} from '@balsa/proto/v3lockpb'
import { type Caller, type Endpoint, unary } from './endpoint.js'
import { etcdError } from './errors.js'
import type { EtcdMember } from './member.js'
import { awaitTurn, giveUp, isStill, takePlace } from './queue-key.js'

/** v3lockpb.Lock. Each caller queues a key, and the oldest key holds the lock. The lock is released when that key's lease expires. */
export class LockService {
  readonly #member: EtcdMember

  constructor(member: EtcdMember) {
    this.#member = member
  }

  endpoints(): readonly Endpoint[] {
    const { methods } = LockMethods
    return [
      unary(methods.Lock, (request, caller) => this.lock(request, caller)),
      unary(methods.Unlock, (request, caller) => this.unlock(request, caller)),
    ]
  }

  /** Waits for the lock until the caller cancels. Returns at once if this lease already holds it. */
  async lock({ name, lease }: LockRequest, caller: Caller): Promise<LockResponseInit> {
    const place = await takePlace(this.#member, { name, lease, value: new Uint8Array(0) })
    const revision = await awaitTurn(this.#member, name, place, caller)
    return { header: this.#member.header(revision), key: place.key }
  }

  /**
   * Releases a lock. A missing key is not an error. The delete is conditional on the key's current revision, because a delayed or retried
   * delete could otherwise release a lock that the caller has since acquired again under the same key.
   */
  async unlock({ key }: UnlockRequest, caller: Caller): Promise<UnlockResponseInit> {
    if (key.length === 0) throw etcdError('emptyKey')
    const { record, revision } = await this.#member.read({ type: 'get', key }, false)
    if (caller.cancelled !== null) throw caller.cancelled
    if (record === null) return { header: this.#member.header(revision) }
    const place = { key, createRevision: record.createRevision }
    return { header: this.#member.header(await giveUp(this.#member, place, [isStill(key, 'modRevision', record.modRevision)])) }
  }
}
