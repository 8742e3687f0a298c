import {
  decodeReplicaMessage,
  type Effects,
  type Forward,
  type ForwardResponse,
  type Input,
  type RaftCore,
  replicaMessageType,
} from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life, SimMember } from '../world/sim-member.js'
import type { World } from '../world/world.js'
import { hashBytes } from './ledger.js'
import { violate } from './violate.js'

/** Counts the identical commands that one member forwarded for one term. The core sees no sequence numbers to tell them apart. */
interface Copies {
  forwarded: number
  refused: number
  readonly indexes: number[]
}

interface Forwarded {
  readonly copies: Copies
  outcome: number | 'refused' | null
}

/**
 * Checks the three rules that make forwarding safe without a session:
 * - A command is appended only in the term that it was forwarded for.
 * - It is appended at most once, however often it is retransmitted.
 * - The leader's response is final: either the reported index holds the command, or the command is refused and never appended.
 */
export class ForwardingRules implements Observer {
  readonly name = 'forward-once'
  /** The counts of identical commands, keyed by origin, term and payload hash. */
  readonly #copies = new Map<string, Copies>()
  /** The forwarded commands, keyed by origin, stream and sequence number. */
  readonly #commands = new Map<string, Forwarded>()
  /** Forwarded proposals whose outcome the core has not reported yet, by reference. */
  readonly #proposed = new WeakMap<Life, Map<number, { readonly origin: number; readonly hash: number }>>()

  transmits({ id, world }: SimMember, to: number, bytes: Uint8Array): void {
    if (replicaMessageType(bytes)?.startsWith('forward') !== true) return
    const message = decodeReplicaMessage(bytes)
    if (message.type === 'forward') this.#forwards(id, message)
    if (message.type === 'forwardResponse') this.#responds(world, to, message)
  }

  #forwards(origin: number, { term, stream, commands }: Forward): void {
    for (const { sequence, payload } of commands) {
      const id = `${origin} ${stream} ${sequence}`
      if (this.#commands.has(id)) continue
      const key = `${origin} ${term} ${hashBytes({ payload })}`
      const copies = this.#copies.get(key) ?? { forwarded: 0, refused: 0, indexes: [] }
      copies.forwarded++
      this.#copies.set(key, copies)
      this.#commands.set(id, { copies, outcome: null })
    }
  }

  #responds(world: World, origin: number, { stream, outcomes }: ForwardResponse): void {
    for (const response of outcomes) {
      const command = this.#commands.get(`${origin} ${stream} ${response.sequence}`)
      if (command === undefined) continue
      const { copies } = command
      const outcome = typeof response.outcome === 'number' ? response.outcome : 'refused'
      if (outcome === 'refused' && command.outcome === null) copies.refused++
      command.outcome ??= outcome
      const isTrue = outcome === 'refused' ? copies.indexes.length + copies.refused <= copies.forwarded : copies.indexes.includes(outcome)
      if (isTrue && outcome === command.outcome) continue
      const facts = `the first response was ${command.outcome}, and the log has it at [${copies.indexes.join()}]`
      violate(world, 'forward-outcome', `the response to a command of member ${origin} is ${outcome}, but ${facts}`)
    }
  }

  stepped(life: Life, _core: RaftCore, input: Exclude<Input, { type: 'message' }>): void {
    if (input.type !== 'propose') return
    for (const { ref, origin = null, payload } of input.proposals) {
      if (origin === null) continue
      if (!this.#proposed.has(life)) this.#proposed.set(life, new Map())
      this.#proposed.get(life)?.set(ref, { origin, hash: hashBytes({ payload }) })
    }
  }

  effects(life: Life, _core: RaftCore, { proposals }: Effects): void {
    const { world, id } = life.member
    for (const outcome of proposals) {
      const proposal = this.#proposed.get(life)?.get(outcome.ref)
      this.#proposed.get(life)?.delete(outcome.ref)
      if (proposal === undefined || 'refused' in outcome) continue
      const what = `leader ${id} appended a command of member ${proposal.origin} at ${outcome.index} in term ${outcome.term}`
      const copies = this.#copies.get(`${proposal.origin} ${outcome.term} ${proposal.hash}`)
      if (copies === undefined) violate(world, 'forward-own-term', `${what}, which was not forwarded for that term`)
      if (copies.indexes.length >= copies.forwarded) violate(world, this.name, `${what}, and before at ${copies.indexes.join()}`)
      if (copies.indexes.push(outcome.index) + copies.refused > copies.forwarded)
        violate(world, 'forward-outcome', `${what} after refusing it`)
    }
  }
}
