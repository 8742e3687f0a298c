import type { Namespace } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { checkOptions } from '@balsa/util/internal'
import { adapterNamespace } from './adapter-store.js'
import { beforeCloseOf } from './before-close.js'
import { AcceptedWork } from './socket-io/accepted-work.js'
import { emitterOn } from './socket-io/emitter.js'
import { SocketInstance, type Timings } from './socket-io/instance.js'
import { checkNamespace } from './socket-io/local-adapter.js'
import { Outbox } from './socket-io/outbox.js'
import { incarnationOf } from './socket-io/predecessors.js'
import { adaptersOf } from './socket-io/server-adapters.js'
import type { SocketAdapter, SocketEmitter } from './socket-io/types.js'

export type { SocketAdapter, SocketEmitter }

const DEFAULT_PREFIX = 'socket.io/'
const DEFAULT_HEARTBEAT_INTERVAL_MS = 1000
/** A server whose event loop is blocked looks like a dead one. By default it may be blocked this long, and still gets to respond. */
const TOLERATED_BLOCK_MS = 10_000
const HEARTBEATS_PER_TIMEOUT = 4
const MAX_TIMER_MS = 2 ** 31 - 1

/** Options of {@link createEmitter}. */
export interface SocketEmitterOptions {
  /** The `prefix` of the servers' adapter. Default `socket.io/`. */
  readonly prefix?: string | undefined
}

/** Options of {@link createAdapter}. */
export interface SocketAdapterOptions {
  /** The prefix of the adapter's keys. Servers that have the same prefix form one Socket.IO cluster. Default `socket.io/`. */
  readonly prefix?: string | undefined
  /** The ms between a server's heartbeats. Default 1,000, or a quarter of `heartbeatTimeout` if that is set. */
  readonly heartbeatInterval?: number | undefined
  /**
   * After this many ms without a heartbeat from a server, `fetchSockets` and acknowledgements no longer wait for it. Default:
   * `heartbeatInterval` plus 10,000.
   */
  readonly heartbeatTimeout?: number | undefined
  /**
   * The ms after which `fetchSockets`, `allRooms` and `serverSideEmit` with a callback fail. By default they have `heartbeatTimeout` plus
   * 10,000 once they are sent, and the listener of a server-side event has 5,000 to acknowledge it.
   */
  readonly requestsTimeout?: number | undefined
}

/**
 * Returns the argument for `io.adapter()`, which connects the Socket.IO servers that share the store. The store stays yours to close.
 * An adapter emits `error` if it could not publish an event or has missed some, and warns if there is no listener.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options. `io.adapter()` throws INVALID before
 * Socket.IO 4.
 */
export function createAdapter(
  store: Namespace | PromiseLike<Namespace>,
  options: SocketAdapterOptions = {},
): (namespace: { readonly name: string }) => SocketAdapter {
  checkOptions('createAdapter', options, {
    prefix: 'string',
    heartbeatInterval: 'number',
    heartbeatTimeout: 'number',
    requestsTimeout: 'number',
  })
  const timings = timingsOf(options)
  const keys = adapterNamespace('createAdapter', store, options.prefix ?? DEFAULT_PREFIX)
  const beforeClose = beforeCloseOf(store)
  const servers = new WeakMap<object, ReturnType<typeof adaptersOf>>()
  // Socket.IO calls this with `new`, which an arrow function does not allow.
  return function (namespace) {
    checkNamespace(namespace)
    const adapterFor =
      servers.get(namespace.server) ?? adaptersOf(namespace.server, new SocketInstance(keys, beforeClose, timings, incarnationOf(store)))
    servers.set(namespace.server, adapterFor)
    return adapterFor(namespace)
  }
}

/**
 * Returns an emitter for a worker or a script. It needs no Socket.IO package, and `store.close()` first sends what it has accepted.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export function createEmitter(store: Namespace | PromiseLike<Namespace>, options: SocketEmitterOptions = {}): SocketEmitter {
  checkOptions('createEmitter', options, { prefix: 'string' })
  const keys = adapterNamespace('createEmitter', store, options.prefix ?? DEFAULT_PREFIX)
  return emitterOn(new Outbox(keys, new AcceptedWork(beforeCloseOf(store))))
}

function timingsOf(options: SocketAdapterOptions): Timings {
  const {
    heartbeatInterval = options.heartbeatTimeout === undefined
      ? DEFAULT_HEARTBEAT_INTERVAL_MS
      : options.heartbeatTimeout / HEARTBEATS_PER_TIMEOUT,
    heartbeatTimeout = heartbeatInterval + TOLERATED_BLOCK_MS,
    requestsTimeout,
  } = options
  if (!(heartbeatInterval >= 1 && heartbeatTimeout > heartbeatInterval && heartbeatTimeout <= MAX_TIMER_MS))
    throw new BalsaError(
      'INVALID',
      `createAdapter: heartbeatTimeout (${heartbeatTimeout}) must be finite and above heartbeatInterval (${heartbeatInterval}), which must be at least 1`,
    )
  if (requestsTimeout !== undefined && !(requestsTimeout >= 1 && requestsTimeout <= MAX_TIMER_MS))
    throw new BalsaError('INVALID', `createAdapter: requestsTimeout (${requestsTimeout}) must be from 1 to ${MAX_TIMER_MS}`)
  return { heartbeatInterval, heartbeatTimeout, requestsTimeout }
}
