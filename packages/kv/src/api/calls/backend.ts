import type {
  AdminAnswer,
  ClientQuery,
  ClientQueryAnswer,
  Command,
  CommandResult,
  GetsQuery,
  KeyRecord,
  KvAnswer,
  LeaderRequest,
  LeaseQuery,
  MemberStatus,
  ReadMode,
  WatchedEvents,
  WatchRequest,
} from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { OLDEST_SERVED_VERSION } from '@balsa/raft/internal'
import type { READ_AT_ONCE } from '@balsa/raft/internal'

/** A request to the cluster. Retries reuse the same object. */
export type StoreRequest =
  /** `source` is what `command` was encoded from. A member on this thread checks that, and need not decode the command twice. */
  | { readonly type: 'write'; readonly command: Uint8Array; readonly source?: Command }
  | ({ readonly type: 'get'; readonly key: Uint8Array } & ReadMode)
  | ({ readonly type: 'query'; readonly query: ClientQuery } & ReadMode)
  /** The status of the member at `endpoint`, or of the current member if it is null. Network backends only. */
  | { readonly type: 'status'; readonly endpoint: string | null }
  /** An administrative request for the leader. Network backends only. */
  | { readonly type: 'admin'; readonly admin: LeaderRequest }

export type StoreAnswer =
  | { readonly type: 'result'; readonly result: CommandResult }
  /** The response to a `get`. The receiver owns the value's bytes. */
  | {
      readonly type: 'value'
      readonly revision: number
      readonly ageMs: number | null
      readonly record: KeyRecord | null
    }
  /** The response to a query. Its values may be views into a larger buffer. */
  | { readonly type: 'answer'; readonly ageMs: number | null; readonly answer: ClientQueryAnswer }
  | { readonly type: 'status'; readonly status: MemberStatus }
  | { readonly type: 'admin'; readonly admin: AdminAnswer }
  | { readonly type: 'history'; readonly contained: boolean }

export interface AttemptHandlers {
  onAnswer(answer: StoreAnswer): void
  /**
   * Called when the attempt fails. An error of family `refused` means that the attempt had no effect and never will. After any other error
   * it may have taken effect. `retryAfterMs` is the delay before a retry, or null for no retry.
   */
  onError(error: BalsaError, retryAfterMs: number | null): void
}

export interface Attempt {
  /** Stops waiting for the response. Returns true if the request was never sent, and false if it may still take effect. */
  cancel(): boolean
  /**
   * Called when the attempt times out; it can still succeed. Returns the delay in ms before another attempt may start. Returns null to wait
   * for another timeout, because a large request or response is in transit or the member is still working on it.
   */
  silent(): number | null
}

export interface WatchHandlers {
  onEvents(watched: WatchedEvents): void
  /** The attempt has failed. `retryAfterMs` is the delay before a retry, or null for no retry. */
  onError(error: BalsaError, retryAfterMs: number | null): void
}

export interface WatchAttempt {
  /** Allows the member to send this many more bytes of events. */
  credit(bytes: number): void
  cancel(): void
  /** Called when the watch has been silent for too long, before `cancel`. Returns the delay in ms before the next attempt. */
  silent(): number
}

export interface BackendListener {
  /** Called when an established connection is lost. */
  onDisconnect(): void
  /** Called when no request can succeed any more, for example because the cluster was replaced. */
  onFailure(error: BalsaError): void
}

export type ImmediateQuery = GetsQuery | (LeaseQuery & { readonly withKeys: false })

/** A synchronous linearizable read, which returns null if it needs a request. A member that reopens has a new reader. */
export type ImmediateReader = (query: ImmediateQuery) => KvAnswer | null

/** The transport of a store's requests: a cluster over the network, or a replica in this process. */
export interface StoreBackend {
  /** True for etcd's API. It has no sessions, lacks most of Balsa's commands and queries, and flags can raise its size limits. */
  readonly isEtcd?: boolean
  /** The cluster version, if known. Calls use it to avoid sending commands that need a higher version. */
  readonly clusterVersion?: number | undefined
  /** True if the gets of one event-loop iteration should be sent as one `gets` query. The receiver owns the values of its response. */
  readonly batchesGets?: boolean
  /** Present while the member runs on this thread. */
  readonly [READ_AT_ONCE]?: ImmediateReader | undefined
  /** The most watches that the application may have open. Default: no limit. */
  readonly maxWatches?: number
  /** @internal Says what calls wait for, in the error of one that has timed out. */
  readonly obstacle?: BalsaError | undefined
  /** Starts one attempt. At most one handler is called, once, and never synchronously. */
  attempt(request: StoreRequest, handlers: AttemptHandlers): Attempt
  /** Starts one attempt of a watch, which may deliver `credit` bytes of events. Handlers are never called synchronously. */
  watch(request: WatchRequest, credit: number, handlers: WatchHandlers): WatchAttempt
  /** Registers the listener. Called once, before the first attempt. */
  listen?(listener: BackendListener): void
  close(): Promise<void>
}

/** The cluster's version, or the oldest that it can have. */
export const versionOf = (backend: Pick<StoreBackend, 'clusterVersion'>): number => backend.clusterVersion ?? OLDEST_SERVED_VERSION
