/**
 * Forwards membership calls from any member to the leader, as JSON in peer calls. The store's service has its own path, with authorization.
 */
import { BalsaError } from '@balsa/util/internal'
import type { MembershipChange } from '../core/membership-change.js'
import type { Clock } from '../ports/clock.js'
import type { CallOptions } from '../replica/calls/calls.js'
import { malformedChanges, type MembershipChanged } from '../replica/calls/changes.js'
import { termBound } from '../replica/peers/peer-calls.js'
import type { ChangeOptions, Replica } from '../replica/replica.js'
import type { MemberId } from '../base/types.js'

const DEFAULT_TIMEOUT_MS = 30_000

const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value))
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes))

export type LeaderCall<Request, Response> = (request: Request, options: CallOptions) => Promise<Response>

/** Registers `run` for peers, and returns a function that runs it on the leader. `run` must refuse on any other member. No retries. */
export function atLeader<Request, Response>(
  replica: Replica,
  clock: Clock,
  method: string,
  run: LeaderCall<Request, Response>,
): LeaderCall<Request, Response> {
  replica.handlePeerCalls(method, async (bytes) => {
    const { request, timeoutMs } = decode(bytes) as { readonly request: Request; readonly timeoutMs: number }
    return encode(await run(request, { timeoutMs }))
  })
  return async (request, options) => {
    const { leaderId, id } = replica
    if (leaderId === null || leaderId === id || replica.peerVersion(leaderId) === null) return run(request, options)
    const leftMs = Math.min(options.timeoutMs ?? Infinity, (options.untilMs ?? Infinity) - clock.now())
    const timeoutMs = leftMs === Infinity ? DEFAULT_TIMEOUT_MS : Math.max(0, leftMs)
    try {
      const response = await replica.callPeer(leaderId, method, encode({ request, timeoutMs }), termBound({ ...options, timeoutMs }))
      return decode(response) as Response
    } catch (error) {
      // The leader is stopping, or its release lacks this call. Run the call locally, which fails with an error that names the leader.
      if (error instanceof BalsaError && (error.code === 'UNSUPPORTED' || error.code === 'STOPPED')) return run(request, options)
      throw error
    }
  }
}

/** Returns a `changeMembership` that can be called on any member, and is forwarded to the leader. */
export function changesAtLeader(replica: Replica, clock: Clock): Replica['changeMembership'] {
  type Request = { readonly changes: readonly MembershipChange[]; readonly force: boolean }
  const call = atLeader(replica, clock, 'balsa.member.change', ({ changes, force }: Request, options) =>
    replica.changeMembership(changes, { ...options, force }),
  )
  return (changes, given?: ChangeOptions): Promise<MembershipChanged> => {
    const { force = false, ...options } = given ?? {}
    const malformed = malformedChanges(changes)
    return malformed === null ? call({ changes, force }, options) : Promise.reject(malformed)
  }
}

/** Returns a `transferLeadership` that can be called on any member, and is forwarded to the leader. */
export const transfersAtLeader = (replica: Replica, clock: Clock): LeaderCall<MemberId | null, MemberId> =>
  atLeader(replica, clock, 'balsa.member.transfer', async (target: MemberId | null, options) =>
    target === replica.id && replica.role === 'leader' ? target : replica.transferLeadership(target, options),
  )
