import type {
  Credentials,
  DecodedRequest,
  HistorySource,
  QueryCaller,
  ServerResponse,
  WatchService,
  Welcome,
} from '@balsa/machine/internal'
import type { GATE } from '../access-gate.js'
import type { MemberStore } from '../store/member-store.js'

/** A request that gets exactly one response. */
export type MemberRequest = Extract<DecodedRequest, { readonly type: 'get' | 'query' | 'write' | 'status' | 'admin' | 'history' }>
export type MemberAnswer = Extract<
  ServerResponse,
  { readonly type: 'value' | 'answer' | 'result' | 'status' | 'admin' | 'history' | 'error' }
>

export interface MemberWatches extends WatchService, Pick<MemberStore, 'onBehind'> {
  /** Whether a leader is known. Without a leader the member's state grows stale, and watching clients cannot notice that. */
  hasLeader(): boolean
}

/** The handler for an authenticated client, and a token with which it can authenticate again. The token is empty for anonymous clients. */
export interface Admission {
  readonly handler: RequestHandler
  readonly token: string
}

/** Serves the requests of one principal. */
export interface RequestHandler {
  readonly watching: MemberWatches
  /** Lets a client check that the cluster's history contains its last epoch. */
  readonly history?: HistorySource | undefined
  /** Returns a promise while the client must wait at the member's gate. Absent if the client has all rights in any case. */
  readonly [GATE]?: (() => Promise<void> | null) | undefined
  greeting(): Pick<Welcome, 'clusterId' | 'memberId' | 'leaderAddress'>
  /** Calls `answer` exactly once, possibly before it returns, and at the latest after the request timeout. */
  handle(request: MemberRequest, answer: (answer: MemberAnswer) => void, caller?: QueryCaller): void
  /** Authenticates by the common name of a verified certificate. `certificateName` is empty if there is no certificate. */
  admit(certificateName: string): Admission
  /** Authenticates by password or token; see `Authenticator.login`. */
  login(credentials: Credentials, from: string, signal: AbortSignal): Promise<Admission>
  /** Whether a connection that authenticated with `token` may continue. */
  stillHolds(token: string): boolean
}
