/**
 * A member that came back under another address, or was added without a name, tells the cluster, so that the log, and everybody who reads
 * it, knows where and who it is.
 */
import type { MembershipChange } from '../core/membership-change.js'
import { messageOf } from '../errors.js'
import type { Clock, Timer } from '../ports/clock.js'
import type { ReplicaStatus } from '../replica/replica.js'
import type { Member, MemberId } from '../types.js'
import type { MemberLogger } from './options.js'

export interface AddressKeeperOptions {
  readonly clock: Clock
  readonly logger: Pick<MemberLogger, 'info' | 'warn'>
  /** Of this member. */
  readonly status: () => Pick<ReplicaStatus, 'id' | 'configuration'>
  /** Whether another member is known to be elsewhere than the log has it. */
  readonly hasMoved: (id: MemberId) => boolean
  /** Empty: keep the name that the log has. */
  readonly name: string
  /** Under which the other members reach this one. */
  readonly advertisePeer: string
  readonly advertiseClient: string
  readonly admin: { changeMembership(changes: readonly MembershipChange[], options: { readonly deadlineMs: number }): Promise<unknown> }
}

const FIRST_RETRY_MS = 500
const LONGEST_RETRY_MS = 30_000
const CALL_DEADLINE_MS = 10_000
/** Whoever has its address in the log may only be slower to tell that it has moved, too. */
const FAILURES_BEFORE_VACATING = 2

/** What the log should say of this member; null when it does, or when it does not know the member at all (yet, or any more). */
export function addressUpdate({ status, name: ownName, advertisePeer, advertiseClient }: AddressKeeperOptions): Member | null {
  const { id, configuration } = status()
  const own = configuration.members.find((member) => member.id === id)
  if (own === undefined) return null
  // Where clients reach a member is told between members with every connection: the log need not know it, but must not be wrong.
  const clientAddress = own.clientAddress === '' ? '' : advertiseClient
  const name = ownName || own.name
  if (own.address === advertisePeer && own.clientAddress === clientAddress && own.name === name) return null
  return { ...own, name, address: advertisePeer, clientAddress }
}

/** Asks the leader for the change until the log says what is true. Ends by itself, or when it is stopped. */
export class AddressKeeper {
  readonly #options: AddressKeeperOptions
  #timer: Timer | null = null
  #failures = 0
  #stopped = false

  constructor(options: AddressKeeperOptions) {
    this.#options = options
  }

  /** To be called once the member serves. */
  async run(): Promise<void> {
    const member = addressUpdate(this.#options)
    if (this.#stopped || member === null) return
    const { admin, clock, logger } = this.#options
    const { address } = member
    const before = this.#options.status().configuration.members.find(({ id }) => id === member.id)?.address ?? ''
    try {
      await admin.changeMembership([{ type: 'update', member }], { deadlineMs: CALL_DEADLINE_MS })
      logger.info({ before, address }, 'updated the address of this member in the cluster')
    } catch (error) {
      if (this.#stopped) return
      const { id, configuration } = this.#options.status()
      const holder = configuration.members.find((other) => other.id !== id && other.address === address)
      if (holder !== undefined && this.#options.hasMoved(holder.id) && this.#failures >= FAILURES_BEFORE_VACATING)
        await this.#vacate(member)
      if (this.#stopped) return
      const retryInMs = Math.min(LONGEST_RETRY_MS, FIRST_RETRY_MS * 2 ** this.#failures++)
      const hint =
        holder === undefined
          ? {}
          : { hint: 'Unless that member is moving too, correct --initial-advertise-peer-urls (in an application: members) of this one.' }
      const fields = { before, address, retryInMs, error: messageOf(error), ...hint }
      logger.warn(fields, 'updating the address of this member failed; retrying')
      this.#timer = clock.setTimer(retryInMs, () => void this.run())
    }
  }

  /**
   * Members that have exchanged their addresses would wait for each other for ever: each gives up the one in the log, where it is not any
   * more. In its place stands, for a moment, one that belongs to no other member: that for its clients. Not when the other one is where the
   * log has it: then the flag is wrong, and the log right.
   */
  async #vacate(member: Member): Promise<void> {
    const { admin, advertiseClient } = this.#options
    const elsewhere = { ...member, address: advertiseClient }
    // When that fails, too, the next attempt says why.
    await admin.changeMembership([{ type: 'update', member: elsewhere }], { deadlineMs: CALL_DEADLINE_MS }).catch(() => undefined)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }
}
