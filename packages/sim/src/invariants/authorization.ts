import { type Access, type AuthChange, type CommandResult, decodeCommand, type KvStateMachine } from '@balsa/machine/internal'
import type { AppliedCommand } from '@balsa/raft'
import { textOf } from '../clients/direct-client.js'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/** The key that the access workload competes for. The value of each write names its actor. */
export const GUARDED_KEY = 'guarded'
export const GUEST = 'guest'
export type Actor = typeof GUEST | 'anonymous'

interface Moment {
  readonly timeMs: number
  readonly revision: number
}

const NOT_YET: Moment = { timeMs: Infinity, revision: Infinity }

/**
 * An independent model of who may use the guarded key, driven by the committed changes of users and roles. It checks each write at its
 * position in the log. The access workload checks reads, watches and admin calls against `readableUntil`.
 */
export class Authorization implements Observer {
  readonly name = 'authorized-writes'
  /** When each actor lost read access, or infinity while it has access. Anonymous clients lose it when authentication is enabled. */
  readonly readableUntil: Record<Actor, Moment> = { guest: NOT_YET, anonymous: NOT_YET }
  /** When the guest was deleted, or infinity while it exists. */
  guestDeletedMs = Infinity
  #index = 0
  #revision = 0
  #enabled = false
  #hasRole = false
  #access: Access | null = null

  applied(life: Life, entry: AppliedCommand, _fingerprint: string, answer: unknown): void {
    if (entry.index <= this.#index) return
    const { world } = life.member
    const revision = (life.service?.machine as KvStateMachine | undefined)?.revision ?? 0
    // Detect a write by its new revision, because a duplicate request returns the first result without writing.
    const hasWritten = revision > this.#revision
    this.#index = entry.index
    this.#revision = revision
    const command = decodeCommand(entry.command)
    const result = answer as CommandResult
    if (command.type === 'auth' && result.type !== 'refused') {
      world.coverage.hit(`auth ${command.change.type}`)
      world.trace.add(world.nowMs, life.member.id, 'auth', 0, entry.index, 0, command.change.type)
      this.#change(command.change, { timeMs: world.nowMs, revision })
    }
    if (command.type === 'batch' && command.stamp !== null && hasWritten) world.coverage.hit('batch of a session applied')
    if (command.type !== 'put' || textOf(command.key) !== GUARDED_KEY) return
    const actor = textOf(command.value)
    const isDenied = result.type === 'refused' && result.code === 'PERMISSION_DENIED'
    const isWritten = hasWritten && result.type === 'written' && result.metadata.modRevision === revision
    if (this.#may(actor, 'write') ? isDenied : isWritten)
      violate(world, this.name, `entry ${entry.index}: the write of ${actor} was wrongly ${isDenied ? 'denied' : 'applied'}`)
  }

  #may(actor: string, access: 'read' | 'write'): boolean {
    if (!this.#enabled || actor === 'root') return true
    return actor === GUEST && this.#hasRole && (this.#access === access || this.#access === 'readWrite')
  }

  #change(change: AuthChange, now: Moment): void {
    if (change.type === 'enable' || change.type === 'disable') this.#enabled = change.type === 'enable'
    else if (change.type === 'grant') this.#access = change.permission.access
    else if (change.type === 'revoke') this.#access = null
    else if ('user' in change && change.user === GUEST) this.#hasRole = change.type === 'grantRole'
    if (change.type === 'addUser' && change.user === GUEST) this.guestDeletedMs = Infinity
    if (change.type === 'deleteUser' && change.user === GUEST) this.guestDeletedMs = now.timeMs
    for (const actor of [GUEST, 'anonymous'] as const) {
      if (this.#may(actor, 'read')) this.readableUntil[actor] = NOT_YET
      else if (this.readableUntil[actor] === NOT_YET) this.readableUntil[actor] = now
    }
  }
}
