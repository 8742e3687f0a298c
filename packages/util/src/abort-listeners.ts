/** The part of `AbortSignal` that Balsa uses. Any `AbortSignal` fits. */
export interface AbortSignalLike {
  /** Whether the signal has aborted. */
  readonly aborted: boolean
  /** Why it aborted. */
  readonly reason?: unknown
  /** Calls `listener` when the signal aborts. */
  addEventListener(type: 'abort', listener: () => void, options?: { readonly once?: boolean }): void
  /** Removes a listener. */
  removeEventListener(type: 'abort', listener: () => void): void
}

/**
 * The callbacks that wait for one signal. Thousands of calls may share a signal, and `addEventListener` walks all of its listeners, so each
 * signal gets a single listener. It is removed with the last callback, because a signal with listeners is not garbage-collected.
 */
interface Listened {
  readonly callbacks: Set<() => void>
  readonly listener: () => void
}

const listened = new WeakMap<AbortSignalLike, Listened>()

/** Calls `callback` when the signal aborts. Does nothing if it has already aborted. */
export function onAbort(signal: AbortSignalLike, callback: () => void): void {
  const known = listened.get(signal)
  if (known !== undefined) return void known.callbacks.add(callback)
  const callbacks = new Set([callback])
  const listener = (): void => {
    for (const each of callbacks) each()
  }
  listened.set(signal, { callbacks, listener })
  signal.addEventListener('abort', listener)
}

/** Removes a callback that {@link onAbort} added. */
export function offAbort(signal: AbortSignalLike, callback: () => void): void {
  const known = listened.get(signal)
  if (known === undefined || !known.callbacks.delete(callback) || known.callbacks.size > 0) return
  listened.delete(signal)
  signal.removeEventListener('abort', known.listener)
}
