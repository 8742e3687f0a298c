/** What differs for a client that reaches the peer port with the cluster's secret. */
import type { MemberStatus } from '@balsa/kv'
import { asMemberId } from '@balsa/raft'
import type { MemberService, RequestHandler } from '@balsa/service/internal'
import type { Parts } from './member-parts.js'

/**
 * Gives each member's peer address as its client address. It is the address that this member dials, because the configuration in a copied
 * directory still has those of the original cluster.
 */
export function atPeerPorts(status: MemberStatus, transport: Parts['transport']): MemberStatus {
  const members = status.members.map((member) => ({ ...member, clientAddress: transport?.peerAddressOf(asMemberId(member.id)) ?? '' }))
  return { ...status, members, leaderAddress: members.find(({ id }) => id === status.leaderId)?.clientAddress ?? '' }
}

/**
 * Serves such a client like the application that embeds the member. It has all rights, since the secret also lets it act as a member. Its
 * writes are forwarded, so that the clients' connections and watches stay spread over the members.
 */
export function secretHandler(service: MemberService, transport: Parts['transport']): RequestHandler {
  const own = service.handler({ principal: '', forwarding: 'always' })
  const handler: RequestHandler = {
    watching: own.watching,
    history: own.history,
    greeting: () => ({ ...own.greeting(), leaderAddress: '' }),
    handle(request, answer, caller) {
      if (request.type === 'status') answer({ type: 'status', id: request.id, status: atPeerPorts(service.status(), transport) })
      else own.handle(request, answer, caller)
    },
    admit: () => ({ handler, token: '' }),
    login: (...credentials) => own.login(...credentials),
    stillHolds: () => true,
  }
  return handler
}
