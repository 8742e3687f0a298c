/**
 * How `balsactl` operates a host on its peer port. Both sides speak HTTP/1.1, inside the port's TLS.
 *
 * 1. The caller sends `GET /` with `Upgrade: balsa-host/1`. A browser cannot send that header, and an earlier release responds with 404.
 *    The host responds with 101 and a `Greeting`, with 403 if the caller could not be its peer, or with 503 while it starts or stops.
 * 2. The caller sends one `POST`, whose path is an `OperatorCall`. The host sends 102 every second until it responds.
 * 3. The response is 200 with the result in JSON, or 409 with a `ReportedError`.
 *
 * The response to `backup` is the backup file. If it fails midway, it ends with the error in a trailer. The body of `restore` is the state
 * from a file that the caller has verified. The caller sends it after `100 Continue`. No call names a path on the host.
 *
 * JSON in a path, header or trailer is percent-encoded.
 */
export const OPERATOR_PROTOCOL = 'balsa-host/1'
export const GREETING_HEADER = 'balsa-greeting'
export const ERROR_TRAILER = 'balsa-error'

export interface Greeting {
  readonly name: string
  readonly clusterId: number
}

export interface RestoreCall {
  readonly type: 'restore'
  readonly name: string
  readonly hosts?: readonly string[] | undefined
  readonly from?: string | undefined
  /** The caller's consent to delete a group of that name. Without it, such a group makes the call fail with GROUP_EXISTS. */
  readonly replace?: boolean | undefined
  /** From the backup's header. */
  readonly index: number
  readonly timeMs: number
  readonly group?: string | undefined
}

/** Each has the meaning of the `Host` method of that name. */
export type OperatorCall = { readonly timeoutMs: number } & (
  | { readonly type: 'report'; readonly group?: string | undefined }
  | { readonly type: 'addHost'; readonly name: string; readonly address: string }
  | { readonly type: 'removeHost' | 'drain' | 'undrain'; readonly name: string }
  | { readonly type: 'rebalance' }
  | { readonly type: 'move'; readonly name: string; readonly from: string; readonly to: string }
  | { readonly type: 'resize'; readonly name: string; readonly replicas: number }
  | { readonly type: 'backup'; readonly name: string; readonly stale: boolean }
  | RestoreCall
)

export const percentJson = (value: unknown): string => encodeURIComponent(JSON.stringify(value))

export const pathOfCall = (call: OperatorCall): string => `/${percentJson(call)}`
