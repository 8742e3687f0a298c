/**
 * Lets an adapter use a store that is still opening. Calls wait in one queue, and reach the store in call order as soon as it is open.
 *
 * An application passes the promise from `openStore` to a session store and to a limiter, and listens at once. Ann's first request counts a
 * hit, and Bob's reads `sessions/bob`. Both wait until the store opens, and then start in that order. If it cannot open, both reject.
 */
import type { Channel, Namespace } from '@balsa/kv'

const CALLS = [
  'get',
  'getMany',
  'getWithTtl',
  'range',
  'put',
  'delete',
  'touch',
  'increment',
  'update',
  'transaction',
  'startWatch',
  'mirror',
  'lease',
  'grantLease',
  'revokeLease',
  'keepLeaseAlive',
] as const

type Calls = Pick<Namespace, (typeof CALLS)[number]>

/** The calls of a store that adapters use. */
export interface AdapterStore extends Calls, Pick<Namespace, 'entries'> {
  namespace(prefix: string): AdapterStore
  channel(name: string): Channel<unknown>
}

/** Runs a call on the open store. Rejects if the store has failed to open. */
export type WhenOpen = <Result>(call: (store: Namespace) => Promise<Result>) => Promise<Result>

/** `check` returns the store that the promise has resolved to, or throws. */
export function lineFor<Given>(opening: PromiseLike<Given>, check: (given: Given) => Namespace): WhenOpen {
  const waiting: (() => void)[] = []
  let outcome: (() => Namespace) | null = null
  // All waiting calls start in one step, so that code which awaits the same promise later cannot overtake them.
  const release = (settled: () => Namespace): void => {
    outcome = settled
    for (const start of waiting.splice(0)) start()
  }
  opening.then(
    (given) => release(() => check(given)),
    (error: unknown) =>
      release(() => {
        throw error
      }),
  )
  const whenOpen: WhenOpen = async (call) => {
    if (outcome !== null) return call(outcome())
    return new Promise((resolve) => void waiting.push(() => resolve(whenOpen(call))))
  }
  return whenOpen
}

export function inNamespace(whenOpen: WhenOpen, prefix: string): WhenOpen {
  let keys: Namespace | undefined
  return (call) => whenOpen((parent) => call((keys ??= parent.namespace(prefix))))
}

export function promisedNamespace(whenParentOpen: WhenOpen, prefix: string): AdapterStore {
  const whenOpen = inNamespace(whenParentOpen, prefix)
  const forward =
    (name: keyof Calls) =>
    (...given: unknown[]) =>
      whenOpen((store) => Reflect.apply(store[name], store, given) as Promise<unknown>)
  return {
    ...(Object.fromEntries(CALLS.map((name) => [name, forward(name)])) as Calls),
    async *entries(selection, options) {
      yield* await whenOpen((store) => Promise.resolve(store.entries(selection, options)))
    },
    namespace: (inner) => promisedNamespace(whenOpen, inner),
    channel: (name) => ({
      publish: (message, options) => whenOpen((store) => store.channel(name).publish(message, options)),
      subscribe: (options) => whenOpen((store) => store.channel(name).subscribe(options)),
    }),
  }
}
