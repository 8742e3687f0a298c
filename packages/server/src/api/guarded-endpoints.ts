import { type Guard, type Principal, type RefusalCode, refusalError } from '@balsa/kv'
import { invariant } from '@balsa/raft'
import type { Caller, Endpoint } from './etcd/endpoint.js'
import { etcdError, statusOfError } from './etcd/errors.js'
import type { Doorkeeper } from '../auth/doorkeeper.js'
import { type Callers, callersOf } from './method-rights.js'

export interface GuardedEndpointsOptions {
  readonly guard: Guard
  readonly doorkeeper: Pick<Doorkeeper, 'enabled' | 'principalOf' | 'catchUp'>
  /** Everything as it is for somebody: over a store that knows him. */
  readonly endpointsFor: (principal: Principal) => readonly Endpoint[]
  /** Whether the member knows a leader: some clients want no answer from one that does not. */
  readonly hasLeader: () => boolean
}

type Table = ReadonlyMap<string, Endpoint>

/**
 * Whoever is not let in is refused each watch, not the stream, as in etcd: clients open a stream that has ended again and again, and tell
 * nobody why.
 */
const REFUSES_BY_ITSELF = '/etcdserverpb.Watch/Watch'
/**
 * Clients may do nothing else for months, and some log in again for other calls alone: when they connect anew, they would lose their
 * leases. In etcd nobody has to log in for it.
 */
const OUTLIVES_TOKENS = '/etcdserverpb.Lease/LeaseKeepAlive'

/** The same methods for everybody: each call goes to the endpoint of whoever makes it. */
export function guardedEndpoints({ guard, doorkeeper, endpointsFor, hasLeader }: GuardedEndpointsOptions): readonly Endpoint[] {
  const tables = new Map<Principal, Table>()
  const tableOf = (principal: Principal): Table => {
    const known = tables.get(principal)
    if (known !== undefined) return known
    const table = new Map(endpointsFor(principal).map((endpoint) => [endpoint.method.path, endpoint]))
    tables.set(principal, table)
    return table
  }
  // Each store is for somebody as he has proved himself when it was made.
  guard.onChange(() => {
    for (const principal of tables.keys()) if (principal !== null) tables.delete(principal)
  })
  const open = tableOf(null)
  return [...open.values()].map((endpoint) => {
    const { path } = endpoint.method
    const callers = callersOf(path)
    invariant(callers !== null, 'every method says who may call it', { path })
    const of = (caller: Caller): Endpoint => {
      if (!doorkeeper.enabled || callers === 'everybody') return endpoint
      const principal = principalOf(caller, doorkeeper, guard, path === OUTLIVES_TOKENS)
      const refusal = refusalFor(callers, principal, guard)
      if (refusal !== null) throw statusOfError(refusalError(refusal))
      return tableOf(principal).get(path) ?? endpoint
    }
    const ofStranger = (caller: Caller): Endpoint => {
      try {
        return of(caller)
      } catch (error) {
        if (path === REFUSES_BY_ITSELF) return endpoint
        throw error
      }
    }
    const handle = (request: never, caller: Caller): unknown => {
      if (caller.header('hasleader') === 'true' && !hasLeader()) throw etcdError('noLeader')
      let his: Endpoint
      try {
        his = of(caller)
      } catch {
        // Who says nothing, too: users may have been switched off.
        return doorkeeper.catchUp().then(() => ofStranger(caller).handle(request, caller as never))
      }
      return his.handle(request, caller as never)
    }
    return { ...endpoint, handle } as Endpoint
  })
}

const refusalFor = (callers: Callers, principal: Principal, { authorizer }: Guard): RefusalCode | null =>
  callers === 'root' ? authorizer.ofRoot(principal) : authorizer.ofUser(principal)

/** Clients of etcd send `token`, those of its gateway `Authorization`, with nothing before it. Empty: neither. */
export const tokenOf = (caller: Pick<Caller, 'header'>): string =>
  caller.header('token') ?? caller.header('authorization')?.replace(/^Bearer /i, '') ?? ''

/** Without a token a certificate names them. Throws GrpcError. */
function principalOf(caller: Caller, doorkeeper: Pick<Doorkeeper, 'principalOf'>, { state }: Guard, mayHaveEnded: boolean): Principal {
  const token = tokenOf(caller)
  if (token === '') {
    if (state.users.has(caller.certificateName)) return caller.certificateName
    throw etcdError('emptyUser')
  }
  try {
    return doorkeeper.principalOf(token, mayHaveEnded)
  } catch (error) {
    throw statusOfError(error)
  }
}
