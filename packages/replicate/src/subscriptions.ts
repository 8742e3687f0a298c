/** Tells the application when a selection of the committed state has changed. Selections are compared by their encoding. */
import { decodeValue, encodeValue } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import type { MemberContext } from './member-context.js'
import type { Migrator } from './migrator.js'
import type { Code } from './state/transaction.js'

/** Call it, or dispose of it, to end the subscription. */
export type Unsubscribe = (() => void) & Disposable
export type Listener = (value: never, previous: never) => unknown

interface Subscription {
  readonly select: Code
  readonly listener: Listener
  last: Uint8Array
  /** Whether `last` came from a state that may be too old to show. If so, `last` only serves to detect a change, and is never passed on. */
  isHidden: boolean
  isFailing: boolean
}

export class Subscriptions {
  readonly #context: MemberContext
  readonly #migrator: Migrator
  readonly #all = new Set<Subscription>()
  /** The highest index that subscribers have seen. They are not notified while a repaired member applies older entries again. */
  #seenIndex = 0

  constructor(context: MemberContext, migrator: Migrator) {
    this.#migrator = migrator
    this.#context = context
  }

  get size(): number {
    return this.#all.size
  }

  add(select: Code, listener: Listener): Unsubscribe {
    if (typeof select !== 'function' || typeof listener !== 'function') {
      throw new BalsaError('INVALID', 'subscribe takes two functions, for example subscribe((state) => state.n, console.log)')
    }
    if (this.#context.isClosed) throw new BalsaError('STOPPED', 'subscribe: this member has stopped')
    const isReadable = this.#migrator.readRefusal === undefined
    const subscription = {
      select,
      listener,
      last: encodeValue(undefined),
      isHidden: !isReadable || !this.#context.mayShowState,
      isFailing: false,
    }
    try {
      if (isReadable) subscription.last = this.#context.machine().query(select)
    } catch (error) {
      // Rethrow only a BalsaError. `select` itself may throw merely because this member has not caught up yet.
      if (error instanceof BalsaError) throw error
    }
    if (!subscription.isHidden) this.#seenIndex = this.#context.replica.status().appliedIndex
    this.#all.add(subscription)
    const end = (): void => void this.#all.delete(subscription)
    return Object.assign(end, { [Symbol.dispose]: end })
  }

  notify(): void {
    if (this.#all.size === 0 || this.#migrator.readRefusal !== undefined) return
    const { appliedIndex, state } = this.#context.replica.status()
    if (appliedIndex < this.#seenIndex || state === 'failed') return
    this.#seenIndex = appliedIndex
    for (const subscription of this.#all) {
      const { last: previous, isHidden } = subscription
      if (isHidden && !this.#context.mayShowState) continue
      try {
        subscription.last = this.#context.machine().query(subscription.select)
        subscription.isFailing = subscription.isHidden = false
      } catch (error) {
        if (!subscription.isFailing) this.#report('selector', error)
        subscription.isFailing = true
      }
      if (Buffer.compare(previous, subscription.last) !== 0) void this.#notify(subscription, isHidden ? subscription.last : previous)
    }
  }

  async #notify({ listener, last }: Subscription, previous: Uint8Array): Promise<void> {
    try {
      await listener(decodeValue(last) as never, decodeValue(previous) as never)
    } catch (error) {
      this.#report('listener', error)
    }
  }

  #report(part: string, error: unknown): void {
    this.#context.ports.logger.error({ error: messageOf(error) }, `the ${part} of a subscription threw`)
  }
}
