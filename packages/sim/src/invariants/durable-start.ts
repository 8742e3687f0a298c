import { asIndex, type Message } from '@balsa/raft'
import type { Effects, Input, RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { isSame, type Ledger } from './ledger.js'
import { violate } from './violate.js'

/** The state that a member has promised to its peers. */
interface Promised {
  term: number
  vote: { readonly term: number; readonly candidate: number } | null
  /** The member's log was durable up to this index. */
  stableIndex: number
  stableTerm: number | null
  /** The sequence number of a pending write that installs a snapshot, or null. The log is not checked until that write completes. */
  installing: number | null
}

/**
 * Checks that a member restarts with everything that others rely on: the terms and votes that it sent, and its durable entries, unchanged.
 * A corrupted member may refuse to start, but must not start with partial state (Raft paper, figure 2; Alagappan and others, FAST 2018).
 */
export class DurableStart implements Observer {
  readonly name = 'durable-start'
  readonly #ledger: Ledger
  readonly #generations = new Map<number, number>()
  readonly #promised = new Map<number, Promised>()

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  #of(member: number): Promised {
    return this.#promised.getOrInsertComputed(member, () => ({ term: 0, vote: null, stableIndex: 0, stableTerm: 0, installing: null }))
  }

  stepped(life: Life, core: RaftCore, input: Exclude<Input, { type: 'message' }>): void {
    if (input.type !== 'persisted') return
    const promised = this.#of(life.member.id)
    if (promised.installing !== null && input.sequence >= promised.installing) promised.installing = null
    record(promised, core)
  }

  sends(life: Life, _core: RaftCore, messages: readonly Message[]): void {
    const promised = this.#of(life.member.id)
    for (const message of messages) promise(promised, message)
  }

  effects(life: Life, core: RaftCore, { persist }: Effects): void {
    const promised = this.#of(life.member.id)
    if (persist !== null && persist.installSnapshot !== null) promised.installing = persist.sequence
    record(promised, core)
  }

  started(life: Life, core: RaftCore): void {
    const { world, id, wiped } = life.member
    // Forget a wiped member's promises. Its peers must ignore it, which `election-safety` and `durable-commit` check.
    if (wiped) this.#promised.delete(id)
    // Also forget the promises after a log reset or a rollback. durable-repair.ts checks those that still apply.
    const { generation } = life.member.repair
    if (generation !== (this.#generations.get(id) ?? 0)) this.#promised.delete(id)
    this.#generations.set(id, generation)
    const { term, vote, stableIndex, stableTerm } = this.#of(id)
    if (core.term < term) violate(world, this.name, `member ${id} starts in term ${core.term}, but has sent messages in term ${term}`)
    if (vote !== null && vote.term === core.term && core.votedFor !== vote.candidate)
      violate(
        world,
        this.name,
        `member ${id} has voted for ${vote.candidate} in term ${vote.term} and starts with ${core.votedFor ?? 'no vote'}`,
      )
    // Allow a changed log if a snapshot fetched for a repair has replaced conflicting entries, as an installed snapshot would.
    const isReplaced =
      life.member.damaged && core.lastIndex === core.snapshotMeta?.index && this.#ledger.committed[stableIndex] !== stableTerm
    if (core.lastIndex < stableIndex && !isReplaced)
      violate(world, this.name, `member ${id} starts with a log up to ${core.lastIndex}, its disk had completed ${stableIndex}`)
    const found = core.termAt(asIndex(stableIndex))
    if (found !== null && stableTerm !== null && found !== stableTerm && !isReplaced)
      violate(world, this.name, `member ${id} starts with term ${found} at ${stableIndex}, its disk had completed term ${stableTerm} there`)
    this.#sameBytes(life, core)
    this.#promised.set(id, { term, vote, stableIndex: core.stableIndex, stableTerm: core.termAt(core.stableIndex), installing: null })
  }

  /** Checks the entries in memory against the ledger, newest first. */
  #sameBytes({ member: { world, id } }: Life, core: RaftCore): void {
    for (let index = core.lastIndex; index >= core.firstIndex; index = asIndex(index - 1)) {
      const entry = core.entries(index, index, Infinity)?.[0]
      if (entry === undefined) return
      const known = this.#ledger.find(index, entry.term)
      if (known === undefined || !isSame(known, entry))
        violate(world, this.name, `member ${id} starts with an entry ${index} of term ${entry.term} that was never written`)
    }
  }
}

/** Records how far the member's log is durable. */
function record(promised: Promised, core: RaftCore): void {
  const { stableIndex } = core
  promised.stableIndex = promised.installing === null ? stableIndex : 0
  promised.stableTerm = promised.installing === null ? core.termAt(stableIndex) : 0
}

function promise(promised: Promised, message: Message): void {
  const { type, term } = message
  if (type === 'requestVote') {
    if (message.preVote) return
    promised.vote = { term, candidate: message.from }
  } else if (type === 'requestVoteResponse' && message.granted) {
    if (message.preVote) return
    promised.vote = { term, candidate: message.to }
  }
  if (term > promised.term) promised.term = term
}
