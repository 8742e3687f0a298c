import type { LockLedger, Suspensions } from '@balsa/machine/internal'
import type { BalsaError, Clock, Random } from '@balsa/raft'
import type { KeyValueStore } from '../../api/key-value-store.js'
import type { RawCommands } from '../../api/calls/commands.js'

export type LeaseCalls = Pick<KeyValueStore, 'grantLease' | 'keepLeaseAlive' | 'revokeLease'>

/** The dependencies of leases, locks and elections. `random` jitters retries and picks lease ids. */
export interface CoordinationEnvironment {
  readonly store: LeaseCalls & Pick<KeyValueStore, 'put' | 'range' | 'watch'> & Partial<Pick<KeyValueStore, 'transaction'>>
  /** Sends the single lock command. If absent, locks use only the calls of `store`. */
  readonly commands?: RawCommands | undefined
  readonly clock: Clock
  readonly suspensions?: Suspensions | undefined
  readonly random: Random
  readonly backend?: { readonly obstacle?: BalsaError | undefined } | undefined
  readonly lockLedger?: LockLedger | undefined
  /** The leases that this store is renewing. */
  readonly leases: Set<{ close(idle: Promise<void>): Promise<void>; renewNow?(): void; abort?(reason: BalsaError): void }>
  isClosing: boolean
}
