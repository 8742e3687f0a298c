/** Updates this member's entry in the configuration after it restarts at another address, or if it was added without a name. */
import { messageOf } from '@balsa/util/internal'
import type { MembershipChange } from '../core/membership-change.js'
import type { Clock, Timer } from '../ports/clock.js'
import type { ReplicaStatus } from '../replica/replica.js'
import type { Member, MemberId } from '../base/types.js'
import type { MemberLogger } from './options.js'

export interface AddressKeeperOptions {
  readonly clock: Clock
  readonly logger: Pick<MemberLogger, 'info' | 'warn'>
  /** Returns this member's status. */
  readonly status: () => Pick<ReplicaStatus, 'id' | 'configuration'>
  /** Whether another member is known to have left the address in its configuration entry. */
  readonly hasMoved: (id: MemberId) => boolean
  /** This member's name. An empty string keeps the name that the configuration already has. */
  readonly name: string
  /** The address at which the other members reach this one. */
  readonly advertisePeer: string
  readonly advertiseClient: string
  readonly admin: { changeMembership(changes: readonly MembershipChange[], options: { readonly deadlineMs: number }): Promise<unknown> }
}

const FIRST_RETRY_MS = 500
const LONGEST_RETRY_MS = 30_000
const CALL_DEADLINE_MS = 10_000
/** After this many failed updates, the member frees its old address, in case it has swapped addresses with another member. */
const FAILURES_BEFORE_VACATING = 2

/** Returns the entry that the configuration should have for this member. Null if it is current, or if this is not a member. */
export function addressUpdate({ status, name: ownName, advertisePeer, advertiseClient }: AddressKeeperOptions): Member | null {
  const { id, configuration } = status()
  const own = configuration.members.find((member) => member.id === id)
  if (own === undefined) return null
  // Correct the client address only if the entry has one. An empty one can stay, because peers learn the address in every handshake.
  const clientAddress = own.clientAddress === '' ? '' : advertiseClient
  const name = ownName || own.name
  if (own.address === advertisePeer && own.clientAddress === clientAddress && own.name === name) return null
  return { ...own, name, address: advertisePeer, clientAddress }
}

/** Asks the leader for the update, and retries until the configuration is correct or `stop` is called. */
export class AddressKeeper {
  readonly #options: AddressKeeperOptions
  #timer: Timer | null = null
  #failures = 0
  #stopped = false

  constructor(options: AddressKeeperOptions) {
    this.#options = options
  }

  /** Starts the update. Call it once the member is serving. */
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
   * Frees this member's old peer address by temporarily listing its client address instead. Addresses must be unique, so two members
   * that have swapped addresses would otherwise deadlock. Called only if the other member has moved. If not, this member is misconfigured.
   */
  async #vacate(member: Member): Promise<void> {
    const { admin, advertiseClient } = this.#options
    const elsewhere = { ...member, address: advertiseClient }
    // If this fails too, the next attempt logs the reason.
    await admin.changeMembership([{ type: 'update', member: elsewhere }], { deadlineMs: CALL_DEADLINE_MS }).catch(() => undefined)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }
}
