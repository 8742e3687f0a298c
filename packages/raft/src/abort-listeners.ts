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
 * One signal, such as that of a program's end, may be given to any number of calls. Node.js takes more than ten listeners of a signal for a
 * leak, and says so; therefore each signal has a single one here, which tells everybody who waits. It goes with the last of them: signals
 * with listeners are not collected.
 */
interface Listened {
  readonly callbacks: Set<() => void>
  readonly listener: () => void
}

const listened = new WeakMap<AbortSignalLike, Listened>()

/** Calls back when the signal fires; not for one that has fired already. */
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

/** Not any more. */
export function offAbort(signal: AbortSignalLike, callback: () => void): void {
  const known = listened.get(signal)
  if (known === undefined || !known.callbacks.delete(callback) || known.callbacks.size > 0) return
  listened.delete(signal)
  signal.removeEventListener('abort', known.listener)
}
