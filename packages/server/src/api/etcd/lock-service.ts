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

/** v3lockpb.Lock. The owner is whoever came first and whose key still lives: with the lease the lock ends. */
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

  /** Waits as long as its caller does. The same lease again answers at once. */
  async lock({ name, lease }: LockRequest, caller: Caller): Promise<LockResponseInit> {
    const place = await takePlace(this.#member, { name, lease, value: new Uint8Array(0) })
    const revision = await awaitTurn(this.#member, name, place, caller)
    return { header: this.#member.header(revision), key: place.key }
  }

  /**
   * Nothing to unlock is no error. A write may wait for a leader, or be repeated, until long after its caller has given up and locked anew
   * under the same key: so only that is deleted which was there while he still waited.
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
