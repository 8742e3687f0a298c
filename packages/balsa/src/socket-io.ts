import type { Namespace } from '@balsa/kv'
import { BalsaError, checkOptions } from '@balsa/raft'
import type { Adapter } from 'socket.io-adapter'
import { adapterNamespace } from './adapters/adapter-store.js'
import { SocketAdapter } from './adapters/socket-adapter.js'

/** Options of {@link createAdapter}. */
export interface SocketAdapterOptions {
  /** The prefix of the adapter's keys. Servers that have the same prefix form one Socket.IO cluster. Default `socket.io/`. */
  readonly prefix?: string | undefined
  /** The ms between a server's heartbeats. Default 5,000. */
  readonly heartbeatInterval?: number | undefined
  /** After this many ms without a message from a server, `fetchSockets` and acknowledgements no longer wait for it. Default 10,000. */
  readonly heartbeatTimeout?: number | undefined
}

/**
 * Returns the argument for `io.adapter()`, which connects the Socket.IO servers that share the store. The store stays yours to close.
 * An adapter emits `error` if it could not publish an event or has missed some, and warns if there is no listener.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export function createAdapter(
  store: Namespace | PromiseLike<Namespace>,
  options: SocketAdapterOptions = {},
): (namespace: { readonly name: string }) => Adapter {
  checkOptions('createAdapter', options, { prefix: 'string', heartbeatInterval: 'number', heartbeatTimeout: 'number' })
  const { prefix = 'socket.io/', heartbeatInterval = 5000, heartbeatTimeout = 10_000 } = options
  if (!(heartbeatInterval >= 1 && heartbeatTimeout > heartbeatInterval && heartbeatTimeout < 2 ** 31))
    throw new BalsaError(
      'INVALID',
      `createAdapter: heartbeatTimeout (${heartbeatTimeout}) must be finite and above heartbeatInterval (${heartbeatInterval}), which must be at least 1`,
    )
  const keys = adapterNamespace('createAdapter', store, prefix)
  // Socket.IO calls this with `new`, which an arrow function does not allow.
  return function (namespace) {
    const adapter = new SocketAdapter(namespace, keys, { heartbeatInterval, heartbeatTimeout })
    adapter.init()
    return adapter
  }
}
