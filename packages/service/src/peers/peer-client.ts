import type { MemberStatus } from '@balsa/kv'
import type { StoreAnswer } from '@balsa/kv/internal'
import {
  type AdminAnswer,
  type AdminRequest,
  type CommandResult,
  decodeResponse,
  errorFromWire,
  type Principal,
  type ServerResponse,
} from '@balsa/machine/internal'
import { BalsaError, type MemberId, type Replica } from '@balsa/raft'
import { describeId, hasRule, termBound } from '@balsa/raft/internal'
import { describeAdmin } from '../admin/admin-requests.js'
import type { StoreCallOptions } from '../store/member-store.js'
import type { LegacyLink } from '../legacy/legacy-link.js'
import { encodePeerRequest, PEER_METHOD, type PeerRequest } from './peer-protocol.js'

export interface PeerClientOptions {
  readonly replica: Pick<Replica, 'id' | 'callPeer' | 'peerVersion' | 'status'>
  readonly legacy: LegacyLink | null
  /** Returns a member's client address, or '' if it is unknown. */
  readonly clientAddressOf: (id: MemberId) => string
}

/** Calls the service of another member over the peer link. Each call is a single attempt. */
export class PeerClient {
  readonly #options: PeerClientOptions

  constructor(options: PeerClientOptions) {
    this.#options = options
  }

  async write(to: MemberId, command: Uint8Array, options: StoreCallOptions): Promise<CommandResult> {
    const answer = await this.#request(to, { type: 'write', command }, options)
    if (answer.type !== 'result') throw unexpected(this.#describe(to), answer)
    return answer.result
  }

  async admin(to: MemberId, admin: AdminRequest, options: StoreCallOptions, principal: Principal = ''): Promise<AdminAnswer> {
    const answer = await this.#request(to, { type: 'admin', admin }, options, principal)
    if (answer.type !== 'admin') throw unexpected(this.#describe(to), answer)
    return answer.admin
  }

  async status(to: MemberId, options: StoreCallOptions): Promise<MemberStatus> {
    const answer = await this.#request(to, { type: 'status' }, options)
    if (answer.type !== 'status') throw unexpected(this.#describe(to), answer)
    return answer.status
  }

  closeLegacyConnections(): void {
    this.#options.legacy?.retire()
  }

  #describe(id: MemberId): string {
    return describeId(this.#options.replica.status().configuration.members, id)
  }

  async #request(
    to: MemberId,
    request: PeerRequest,
    { untilMs }: StoreCallOptions,
    principal: Principal = '',
  ): Promise<StoreAnswer | ServerResponse> {
    const { replica } = this.#options
    const versions = [replica.peerVersion(to), replica.peerVersion(replica.id)]
    if (versions.some((version) => version !== null && !hasRule(version, 'peerCalls'))) return this.#legacyRequest(to, request, untilMs)
    const options = hasEffect(request) ? termBound({ untilMs }) : { untilMs }
    const bytes = await replica.callPeer(to, PEER_METHOD, encodePeerRequest(request, principal), options).catch((error: unknown) => {
      if (!(error instanceof BalsaError) || error.code !== 'UNSUPPORTED') throw error
      throw new BalsaError('UNAVAILABLE', `member ${this.#describe(to)} is starting or stopping`, { cause: error })
    })
    const response = decode(() => this.#describe(to), bytes)
    if (response.type === 'error') throw errorFromWire(response.error)
    return response
  }

  #legacyRequest(to: MemberId, request: PeerRequest, untilMs: number): Promise<StoreAnswer> {
    const { legacy, clientAddressOf } = this.#options
    const address = clientAddressOf(to)
    if (legacy !== null && address !== '') return legacy.request(address, request, untilMs)
    throw new BalsaError(
      'UNAVAILABLE',
      `cannot call member ${this.#describe(to)}: cluster version 1 needs its client address, which is unknown`,
      {
        hint: 'Upgrade all members, and remove --max-cluster-version.',
      },
    )
  }
}

const hasEffect = (request: PeerRequest): boolean =>
  request.type === 'write' || (request.type === 'admin' && describeAdmin(request.admin) !== null)

/** Decodes a response. A malformed one throws OUTCOME_UNKNOWN, because MALFORMED would imply that the call had no effect. */
function decode(from: () => string, bytes: Uint8Array): ServerResponse {
  try {
    return decodeResponse(bytes)
  } catch (cause) {
    throw new BalsaError('OUTCOME_UNKNOWN', `member ${from()} sent a malformed response`, { cause })
  }
}

const unexpected = (from: string, { type }: { readonly type: string }): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', `member ${from} sent an unexpected ${type} response`)
