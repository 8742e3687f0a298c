import { type Guard, type Principal, type RefusalCode, refusalError } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import type { Caller, Endpoint } from './etcd/endpoint.js'
import { etcdError, rethrow, statusOfError } from './etcd/errors.js'
import type { Authenticator } from '../auth/authenticator.js'
import { type Callers, callersOf, isStatusCall } from './method-rights.js'

export interface GuardedEndpointsOptions {
  readonly guard: Guard
  readonly authenticator: Pick<Authenticator, 'enabled' | 'principalOf' | 'catchUp'>
  /** Returns the endpoints that run with this principal's permissions. */
  readonly endpointsFor: (principal: Principal) => readonly Endpoint[]
  /** Whether the member knows a leader. Without one, calls with the `hasleader` header are refused. */
  readonly hasLeader: () => boolean
  /** Returns a promise while callers must wait at the member's gate, because it does not know their rights yet. */
  readonly atGate?: () => Promise<void> | null
}

type Table = ReadonlyMap<string, Endpoint>

/** The method that authorizes each watch instead of the stream, as in etcd. Clients would silently reopen a refused stream forever. */
const AUTHORIZES_ITSELF = '/etcdserverpb.Watch/Watch'
/**
 * The only method that accepts expired tokens; etcd requires no login for it. A client may do nothing but renew leases for months.
 * Some clients log in again only for other calls, so after a reconnect an expired token would cost them their leases.
 */
const OUTLIVES_TOKENS = '/etcdserverpb.Lease/LeaseKeepAlive'

/** Returns endpoints that authenticate each call and dispatch it to the caller's own endpoint. */
export function guardedEndpoints(options: GuardedEndpointsOptions): readonly Endpoint[] {
  const { guard, authenticator, endpointsFor, hasLeader, atGate } = options
  const tables = new Map<Principal, Table>()
  const tableOf = (principal: Principal): Table => {
    const known = tables.get(principal)
    if (known !== undefined) return known
    const table = new Map(endpointsFor(principal).map((endpoint) => [endpoint.method.path, endpoint]))
    tables.set(principal, table)
    return table
  }
  // Drop the cached endpoints, because each is tied to its user's credentials at the time it was created.
  guard.onChange(() => {
    for (const principal of tables.keys()) if (principal !== null) tables.delete(principal)
  })
  const open = tableOf(null)
  return [...open.values()].map((endpoint) => {
    const { path } = endpoint.method
    const callers = callersOf(path)
    invariant(callers !== null, 'every method has an access rule', { path })
    const authorize = (caller: Caller): Endpoint => {
      if (callers === 'everybody' || (!authenticator.enabled && caller.hasSecret !== true)) return endpoint
      const principal = principalOf(caller, authenticator, guard, path === OUTLIVES_TOKENS)
      const refusal = refusalFor(callers, principal, guard)
      if (refusal !== null) throw statusOfError(refusalError(refusal))
      return tableOf(principal).get(path) ?? endpoint
    }
    const authorizeAfterCatchUp = (caller: Caller): Endpoint => {
      try {
        return authorize(caller)
      } catch (error) {
        if (path === AUTHORIZES_ITSELF) return endpoint
        throw error
      }
    }
    const dispatch = (request: never, caller: Caller): unknown => {
      let authorized: Endpoint
      try {
        authorized = authorize(caller)
      } catch {
        // Catch up and retry, even without a token: authentication may just have been disabled.
        return authenticator.catchUp().then(() => authorizeAfterCatchUp(caller).handle(request, caller as never))
      }
      return authorized.handle(request, caller as never)
    }
    const isGated = !isStatusCall(path)
    const handle = (request: never, caller: Caller): unknown => {
      if (caller.header('hasleader') === 'true' && !hasLeader()) throw etcdError('noLeader')
      const waiting = isGated && caller.hasSecret !== true ? atGate?.() : null
      if (!waiting) return dispatch(request, caller)
      return waiting.then(() => (caller.cancelled === null ? dispatch(request, caller) : rethrow(caller.cancelled)), rethrow)
    }
    return { ...endpoint, handle } as Endpoint
  })
}

const refusalFor = (callers: Callers, principal: Principal, { authorizer }: Guard): RefusalCode | null =>
  callers === 'root' ? authorizer.ofRoot(principal) : authorizer.ofUser(principal)

/** Returns the caller's token, or ''. etcd's gRPC clients send `token`, and gateway clients `Authorization`, with an optional `Bearer`. */
export const tokenOf = (caller: Pick<Caller, 'header'>): string =>
  caller.header('token') ?? caller.header('authorization')?.replace(/^Bearer /i, '') ?? ''

/** Identifies the caller by the cluster's secret, its token or its certificate, in that order. Throws GrpcError. */
function principalOf(
  caller: Caller,
  authenticator: Pick<Authenticator, 'principalOf'>,
  { state }: Guard,
  mayHaveEnded: boolean,
): Principal {
  if (caller.hasSecret === true) return ''
  const token = tokenOf(caller)
  if (token === '') {
    if (state.users.has(caller.certificateName)) return caller.certificateName
    throw etcdError('emptyUser')
  }
  try {
    return authenticator.principalOf(token, mayHaveEnded)
  } catch (error) {
    throw statusOfError(error)
  }
}
