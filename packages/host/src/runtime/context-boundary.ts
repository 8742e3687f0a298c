/**
 * Applies the rule of async-context.ts to the objects that an application holds, so that the deterministic packages need not
 * know of contexts. A guarded method runs in an empty context, and its function arguments are bound to the caller's. This is also where
 * calls are traced, because a subscriber needs the caller's context.
 */
import { types } from 'node:util'
import { isInOwnCall, ownCall } from '@balsa/raft/internal'
import { bindContext, outsideContext } from './async-context.js'
import { REPLICA_CALLS, STORE_CALLS, trace, type Tracing, tracedHandlers } from './tracing.js'
import { traced, withCallingFunction } from './update-context.js'

interface Rule {
  /** Runs the method in the caller's context, because it calls the `toJSON` and getters of the caller's values. */
  readonly staysInContext?: true
  /** Leaves the method's context and arguments alone: it reaches the store through guarded methods, which are not traced again. */
  readonly isOnlyTraced?: true
  /** Also binds the functions in the method's options. */
  readonly bindsOptions?: true
  /** The method is an update, whose function may make further updates. */
  readonly isUpdate?: true
  /** The method's function argument handles jobs. Returns the name of their queue or schedule. */
  readonly jobsOf?: (object: Methods, args: readonly unknown[]) => unknown
  /** Publishes the application's calls of the method, under this operation. */
  readonly tracing?: { readonly channel: Tracing; readonly operation: string }
  /** How to guard the method's result. */
  readonly returns?: () => Rules
}

type Rules = Readonly<Record<string | symbol, Rule>>
type Method = (...args: unknown[]) => unknown
type Methods = Record<string | symbol, unknown>

const onStore = (operation: string, rule: Rule = {}): Rule => ({ ...rule, tracing: { channel: STORE_CALLS, operation } })
/** The rule of a method whose calls are published on `balsa:replica`. */
export const onReplica = (operation: string): Rule => ({ tracing: { channel: REPLICA_CALLS, operation } })
const rulesFor = (names: readonly string[], ruleOf: (name: string) => Rule): Rules =>
  Object.fromEntries(names.map((name) => [name, ruleOf(name)]))

const ITERATOR: Rules = { next: {}, return: {} }
const ITERABLE: Rule = { returns: () => ({ [Symbol.asyncIterator]: { returns: () => ITERATOR } }) }
const MIRROR: Rules = { onChange: {}, sync: {}, json: { returns: () => MIRROR } }
const JSON_UPDATE: Rule = { staysInContext: true, isUpdate: true }
const JSON_VIEW: Rules = {
  delete: onStore('delete', { isOnlyTraced: true }),
  update: JSON_UPDATE,
  updateMany: JSON_UPDATE,
  mirror: { returns: () => MIRROR },
}
const QUEUE: Rules = {
  ...rulesFor(['add', 'get', 'counts', 'retry', 'cancel'], (name) => onStore(`queue.${name}`, { isOnlyTraced: true })),
  work: { bindsOptions: true, jobsOf: (queue) => queue['name'] },
}

/** A namespace's other methods call those of its store. */
const NAMESPACE: Rules = {
  namespace: { returns: () => NAMESPACE },
  json: { returns: () => JSON_VIEW },
  mirror: onStore('mirror', { returns: () => MIRROR }),
  queue: { bindsOptions: true, returns: () => QUEUE },
  cron: { bindsOptions: true, jobsOf: (_, [name]) => name },
  channel: {},
}

const STORE: Rules = {
  ...NAMESPACE,
  ...rulesFor(['get', 'getMany', 'getWithTtl', 'range'], onStore),
  ...rulesFor(['put', 'append', 'delete', 'compareAndPut', 'touch', 'increment', 'transaction', 'compact'], onStore),
  ...rulesFor(['grantLease', 'revokeLease', 'keepLeaseAlive', 'leaseInfo', 'leases', 'lease', 'lock'], onStore),
  update: onStore('update', { isUpdate: true }),
  updateMany: onStore('updateMany', { isUpdate: true }),
  watch: ITERABLE,
  startWatch: onStore('startWatch', { returns: () => ITERATOR }),
  entries: ITERABLE,
  election: { returns: () => ({ campaign: onStore('campaign') }) },
}

const REPLICA: Rules = { ...rulesFor(['propose', 'read', 'readWithAge', 'readIndex'], onReplica), query: { staysInContext: true } }

const isFunction = (value: unknown): boolean => typeof value === 'function'
const isObject = (value: unknown): value is Methods => typeof value === 'object' && value !== null

/** Binds a function, or returns a copy of an options object whose functions are bound. */
export function bindOptions(options: unknown): unknown {
  if (!isObject(options)) return bindContext(options)
  const names = methodsOf(options)
  if (names.length === 0) return options
  const bound = names.map((name) => [name, { value: bindContext(options[name]), enumerable: Object.hasOwn(options, name) }] as const)
  const properties = { ...Object.getOwnPropertyDescriptors(options), ...Object.fromEntries(bound) }
  // A getter runs on the original, which has its private fields.
  return new Proxy(Object.create(Reflect.getPrototypeOf(options), properties) as object, {
    get: (copy, name): unknown => Reflect.get(copy, name, options),
  })
}

/** Lists own and inherited methods, except those of `Object`. Calls no getter. */
function methodsOf(object: object): (string | symbol)[] {
  const own = Reflect.ownKeys(object).filter(
    (name) => !(name in Object.prototype) && typeof Object.getOwnPropertyDescriptor(object, name)?.value === 'function',
  )
  const prototype = Reflect.getPrototypeOf(object)
  return prototype === null || prototype === Object.prototype ? own : [...own, ...methodsOf(prototype)]
}

function guardedMethod(object: Methods, name: string | symbol, rule: Rule): Method {
  const { isOnlyTraced, staysInContext, bindsOptions, isUpdate, jobsOf, tracing, returns } = rule
  // Look up an inherited method at each call, so that a test's spy on the prototype works.
  const holder = (Object.hasOwn(object, name) ? { [name]: object[name] } : Reflect.getPrototypeOf(object)) as Methods
  const guarded = (given: unknown[]): unknown => {
    if (isOnlyTraced) return ownCall(object, holder[name], given)
    // A run is traced inside its handler's context, so that the handler sees the context that a subscriber enters.
    const unbound = jobsOf === undefined ? given : tracedHandlers(given, String(jobsOf(object, given)))
    const args = bindsOptions ? unbound.map(bindOptions) : unbound.some(isFunction) ? unbound.map(bindContext) : unbound
    const method = holder[name] as Method
    const result = staysInContext ? Reflect.apply(method, object, args) : outsideContext(method, object, args)
    return returns === undefined ? result : guard(result, returns())
  }
  const run = isUpdate ? (given: unknown[]): unknown => withCallingFunction(() => guarded(given.map(traced))) : guarded
  return (...given) =>
    tracing?.channel.hasSubscribers && !isInOwnCall() ? trace(tracing.channel, { operation: tracing.operation }, run, given) : run(given)
}

/** Replaces methods on the object itself, which keeps its class. Balsa's libraries call a store through the same methods. */
function guard<Value>(object: Value, rules: Rules): Value {
  if (!isObject(object)) return object
  if (types.isPromise(object)) return object.then((value: unknown) => guard(value, rules)) as Value
  for (const name of Reflect.ownKeys(rules)) {
    if (typeof object[name] !== 'function') continue
    const value = guardedMethod(object, name, rules[name] as Rule)
    Object.defineProperty(object, name, { value, writable: true, configurable: true })
  }
  return object
}

/** Guards every method of the object. */
export const guardMethods = <Value extends object>(object: Value, rules: Rules = {}): Value =>
  guard(object, { ...Object.fromEntries(methodsOf(object).map((name) => [name, {}])), ...rules })

/** Guards a `Replica`. */
export const guardReplica = <Replica extends object>(replica: Replica): Replica => guardMethods(replica, REPLICA)

/** Guards a store and all that it returns. */
export const guardStore = <Store extends object>(store: Store): Store => guardMethods(store, STORE)

/** Opens a store in an empty context, and guards it. */
export const openGuarded = <Store extends object>(open: () => Promise<Store>): Promise<Store> =>
  outsideContext(async () => guardStore(await open()))
