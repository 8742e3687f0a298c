import { type HostPort, parseAddress, preferredAddresses, sameAddress } from '@balsa/host/internal'
import type { MemberSummary } from '@balsa/kv'
import {
  ClusterService as ClusterMethods,
  type MemberAddRequest,
  type MemberAddResponseInit,
  type MemberInit,
  type MemberListRequest,
  type MemberListResponseInit,
  type MemberPromoteRequest,
  type MemberPromoteResponseInit,
  type MemberRemoveRequest,
  type MemberRemoveResponseInit,
  type MemberUpdateRequest,
  type MemberUpdateResponseInit,
  type ResponseHeaderInit,
} from '@balsa/proto/etcdserverpb'
import { asMemberId, BalsaError, type MembershipChange } from '@balsa/raft'
import { toPublicId } from '@balsa/raft/internal'
import { type Endpoint, unary } from './endpoint.js'
import { etcdError, statusOfError } from './errors.js'
import type { EtcdMember } from './member.js'

/** The URLs that a member advertises. */
export interface MemberUrls {
  readonly peer: readonly string[]
  readonly client: readonly string[]
}

/** etcdserverpb.Cluster. Only the leader changes the membership, so other members forward these requests to it. */
export class ClusterService {
  readonly #member: EtcdMember

  constructor(member: EtcdMember) {
    this.#member = member
  }

  endpoints(): readonly Endpoint[] {
    const { methods } = ClusterMethods
    return [
      unary(methods.MemberAdd, (request) => this.add(request)),
      unary(methods.MemberRemove, (request) => this.remove(request)),
      unary(methods.MemberUpdate, (request) => this.update(request)),
      unary(methods.MemberList, (request) => this.list(request)),
      unary(methods.MemberPromote, (request) => this.promote(request)),
    ]
  }

  async list({ linearizable }: MemberListRequest): Promise<MemberListResponseInit> {
    if (linearizable) await this.#member.synchronise()
    return this.#answer()
  }

  /** Adds a member, which first catches up as a learner. Unless `isLearner` is set, it is then promoted automatically. */
  async add({ peerURLs, isLearner }: MemberAddRequest): Promise<MemberAddResponseInit> {
    const address = this.#addressFor(null, peerURLs)
    const member = { id: asMemberId(0), name: '', address, clientAddress: '' }
    const [id = 0] = await this.#change({ type: 'add', member, promote: !isLearner, witness: false })
    const added: MemberInit = {
      ID: toPublicId(id),
      name: '',
      peerURLs,
      clientURLs: [],
      isLearner,
    }
    const { header, members } = this.#answer()
    const listed = members.some(({ ID }) => ID === added.ID)
      ? members.map((each) => (each.ID === added.ID ? { ...each, peerURLs } : each))
      : [...members, added]
    return { header, member: added, members: listed }
  }

  async remove({ ID }: MemberRemoveRequest): Promise<MemberRemoveResponseInit> {
    const { id } = this.#find(ID)
    await this.#change({ type: 'remove', id: asMemberId(id) })
    const { header, members } = this.#answer()
    return { header, members: members.filter((member) => member.ID !== ID) }
  }

  async update({ ID, peerURLs }: MemberUpdateRequest): Promise<MemberUpdateResponseInit> {
    const { id, name, clientAddress } = this.#find(ID)
    const address = this.#addressFor(id, peerURLs)
    await this.#change({ type: 'update', member: { id: asMemberId(id), name, address, clientAddress } })
    return this.#answer()
  }

  async promote({ ID }: MemberPromoteRequest): Promise<MemberPromoteResponseInit> {
    const { id, role } = this.#find(ID)
    if (role !== 'learner') throw etcdError('notALearner')
    await this.#member
      .admin({ type: 'change', changes: [{ type: 'promote', id: asMemberId(id) }], force: false })
      .catch((error: unknown) => {
        const behind = error instanceof BalsaError && (error.code === 'UNAVAILABLE' || error.code === 'QUORUM_AT_RISK')
        throw behind ? etcdError('learnerNotReady') : statusOfError(error)
      })
    return this.#answer()
  }

  #members(): readonly MemberSummary[] {
    return this.#member.store.status().members
  }

  /** Picks the URL whose address goes into the Raft configuration. The member picks the same address from its flags. */
  #addressFor(id: number | null, urls: readonly string[]): string {
    const addresses = preferredAddresses(urls.map(hostPortOf))
    if (addresses[0] === undefined) throw etcdError('badMemberUrls')
    const others = this.#members().filter((member) => member.id !== id)
    if (others.some((member) => addresses.some((address) => sameAddress(member.address, address)))) throw etcdError('peerUrlExists')
    return addresses[0]
  }

  #find(ID: bigint): MemberSummary {
    const found = this.#members().find(({ id }) => toPublicId(id) === ID)
    if (found === undefined) throw etcdError('memberNotFound')
    return found
  }

  async #change(change: MembershipChange): Promise<readonly number[]> {
    const answer = await this.#member.admin({ type: 'change', changes: [change], force: false }).catch((error: unknown) => {
      const code = error instanceof BalsaError ? error.code : null
      // The ID is generated, so only the address can be a duplicate.
      if (code === 'MEMBER_EXISTS') throw etcdError('peerUrlExists')
      // A removal is invalid only if it would leave too few voters.
      throw code === 'INVALID' && change.type === 'remove' ? etcdError('notEnoughStarted') : statusOfError(error)
    })
    // Make the change visible on this member. Ignore a failure: the change is committed, and may have removed this member.
    await this.#member.synchronise().catch(() => undefined)
    return answer.type === 'changed' ? answer.ids : []
  }

  /** Returns the member list, and a header with revision 0: responses of this service carry no revision. */
  #answer(): { readonly header: ResponseHeaderInit; readonly members: readonly MemberInit[] } {
    const members = [...this.#members()].sort((a, b) => a.id - b.id).map((member) => memberOf(member, this.#member))
    return { header: this.#member.header(0), members }
  }
}

function memberOf({ id, name, address, clientAddress, role }: MemberSummary, { schemes, urlsOf }: EtcdMember): MemberInit {
  const advertised = urlsOf?.(id)
  /** Returns the advertised URLs, or a URL made from the current address if they do not include it. */
  const urls = (side: keyof MemberUrls, current: string): readonly string[] => {
    const list = advertised?.[side] ?? []
    return current === '' || list.some((url) => url.endsWith(`://${current}`)) ? list : [`${schemes[side]}://${current}`]
  }
  return {
    ID: toPublicId(id),
    name,
    peerURLs: urls('peer', address),
    clientURLs: urls('client', clientAddress),
    isLearner: role === 'learner',
  }
}

/** Extracts a URL's host and port. The scheme is ignored, because a member's own flags decide whether it uses TLS. */
function hostPortOf(url: string): HostPort {
  try {
    return parseAddress(/^(?:https?|unixs?):\/\/([^/]+)$/.exec(url)?.[1] ?? '')
  } catch {
    throw etcdError('badMemberUrls')
  }
}
