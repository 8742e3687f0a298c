import { DEFAULT_TXN_OPERATIONS } from '@balsa/machine/internal'
import { DirectChannel, type EmbeddedReplica } from './embedded-store.js'
import { LocalBackend } from './local-backend.js'
import { SessionStore, type SessionStoreOptions } from './session-store.js'

export type { EmbeddedReplica }

export interface EmbeddedStoreOptions extends Omit<SessionStoreOptions, 'attemptTimeoutMs'> {
  /** Called once by `close`, after the session was closed: for example to close the replica. */
  readonly onClose?: () => Promise<void>
}

/** A store on a bare replica. */
export class EmbeddedStore extends SessionStore {
  constructor(replica: EmbeddedReplica, options: EmbeddedStoreOptions) {
    const { onClose = async () => undefined } = options
    const backend = new LocalBackend({ connect: () => new DirectChannel(replica, options.clock), close: onClose }, options)
    super(backend, { maxTxnOperations: DEFAULT_TXN_OPERATIONS, ...options })
  }
}
