/**
 * Keeps the `AsyncLocalStorage` contexts of an application's requests apart. Balsa serves many callers from shared queues, so its own work
 * runs in an empty context, and an application's function runs in the context of the call that passed it.
 */
import { AsyncResource } from 'node:async_hooks'
import { ownsProcess } from './own-process.js'

const TYPE = 'Balsa'
/**
 * The private symbols under which a resource holds its context: by default, and with `--no-async-context-frame`.
 * tests/process/async-context.test.mjs fails on a release that renames one.
 */
const CONTEXT_KEYS: readonly unknown[] = ['context_frame', 'kAsyncLocalStorageContext']

// A resource inherits the current context, and this module may be loaded during a request. Node.js has no call that leaves all contexts.
const EMPTY = new AsyncResource(TYPE)
for (const key of Object.getOwnPropertySymbols(EMPTY)) if (CONTEXT_KEYS.includes(key.description)) Reflect.set(EMPTY, key, undefined)

type Callable<Value = unknown> = (...args: never[]) => Value

let mayEnterScopes = true
const NO_ARGUMENTS: readonly unknown[] = []
const newResource = (): AsyncResource => new AsyncResource(TYPE)

/** Each call gets a resource of its own, or its `enterWith` would change the context of later calls. */
const runIn = <Value>(context: AsyncResource, run: Callable<Value>, self: unknown, args: readonly unknown[]): Value =>
  mayEnterScopes
    ? context.runInAsyncScope(newResource).runInAsyncScope(run as () => Value, self, ...args)
    : (Reflect.apply(run, self, args) as Value)

/** Calls `run` in an empty context, which the timers, sockets and promises that it creates inherit. */
export const outsideContext = <Value>(run: Callable<Value>, self?: unknown, args = NO_ARGUMENTS): Value =>
  ownsProcess() ? (Reflect.apply(run, self, args) as Value) : runIn(EMPTY, run, self, args)

/** Calls one of Node's scheduling functions in the empty context. They run no other code, so they need no resource of their own. */
export const scheduleOutside = <Value>(schedule: (callback: () => void) => Value, callback: () => void): Value =>
  ownsProcess() || !mayEnterScopes ? schedule(callback) : EMPTY.runInAsyncScope(schedule, undefined, callback)

/**
 * Calls `run` in one empty context, and enters no other until it returns. This is for code that a vm timeout may interrupt: that skips the
 * `finally` blocks which leave a scope, and Node.js aborts the process when it finds one open.
 */
export const inSingleContext = <Value>(run: () => Value): Value =>
  outsideContext(() => {
    const before = mayEnterScopes
    mayEnterScopes = false
    try {
      return run()
    } finally {
      mayEnterScopes = before
    }
  })

/** Binds a function to the current context. Returns any other value as it is, so that the usual validation sees it. */
export function bindContext<Value>(value: Value): Value {
  if (typeof value !== 'function') return value
  const context = new AsyncResource(TYPE)
  return new Proxy(value as Value & Callable, {
    apply: (target, self, args) => runIn(context, target, self, args),
    // A getter runs on the original, which has its private fields. ArkType's schemas are functions with such getters.
    get: (target, name): unknown => Reflect.get(target, name),
  })
}

type Level = 'debug' | 'info' | 'warn' | 'error'
type Log = Record<Level, (fields: object, message: string) => void>

/** Returns the option `logger`, bound to the current context. Methods are looked up at each call, as pino replaces them with its level. */
export function boundLogger({ logger }: { readonly logger?: Log | undefined }): { readonly logger?: Log } {
  if (logger === undefined) return {}
  const at = (level: Level) => bindContext((fields: object, message: string) => logger[level](fields, message))
  return { logger: { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') } }
}
