import type { AdminAnswer, AdminRequest, CommandResult, MemberStatus, StoreAnswer } from '@balsa/kv'
import { BalsaError, formatId, type MemberId } from '@balsa/raft'
import type { StoreCallOptions } from '../store/member-store.js'
import type { LegacyLink, PeerRequest } from './legacy-link.js'

export interface PeerClientOptions {
  readonly legacy: LegacyLink | null
  /** Empty when unknown. */
  readonly clientAddressOf: (id: MemberId) => string
}

/** Calls the service of another member. Each call is one attempt, and is either refused or of unknown outcome when it fails. */
export class PeerClient {
  readonly #options: PeerClientOptions

  constructor(options: PeerClientOptions) {
    this.#options = options
  }

  async write(to: MemberId, command: Uint8Array, options: StoreCallOptions): Promise<CommandResult> {
    const answer = await this.#request(to, { type: 'write', command }, options)
    if (answer.type !== 'result') throw unexpected(to, answer)
    return answer.result
  }

  async admin(to: MemberId, admin: AdminRequest, options: StoreCallOptions): Promise<AdminAnswer> {
    const answer = await this.#request(to, { type: 'admin', admin }, options)
    if (answer.type !== 'admin') throw unexpected(to, answer)
    return answer.admin
  }

  async status(to: MemberId, options: StoreCallOptions): Promise<MemberStatus> {
    const answer = await this.#request(to, { type: 'status' }, options)
    if (answer.type !== 'status') throw unexpected(to, answer)
    return answer.status
  }

  #request(to: MemberId, request: PeerRequest, { untilMs }: StoreCallOptions): Promise<StoreAnswer> {
    const { legacy, clientAddressOf } = this.#options
    const address = clientAddressOf(to)
    if (legacy === null || address === '') throw new BalsaError('UNAVAILABLE', `the client address of member ${formatId(to)} is unknown`)
    return legacy.request(address, request, untilMs)
  }
}

const unexpected = (from: MemberId, { type }: { readonly type: string }): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', `member ${formatId(from)} sent an unexpected ${type} response`)
