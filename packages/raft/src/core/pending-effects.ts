import type { LogIndex, SnapshotMeta } from '../base/types.js'
import {
  type ChangeOutcome,
  type CoreEvent,
  type Effects,
  NO_EFFECTS,
  type ProposalOutcome,
  type ReadOutcome,
  type SnapshotHandleEffect,
  type TransferOutcome,
} from './effects.js'
import type { Message } from './messages.js'

/** Collects the effects of the core's steps until the driver takes them. */
export class PendingEffects {
  #messages: Message[] = []
  #restore: SnapshotMeta | null = null
  #loads: Effects['loads'][number][] = []
  #snapshotHandles: SnapshotHandleEffect[] | undefined
  #snapshotReads: Effects['snapshotReads'][number][] = []
  #snapshotChunks: Effects['snapshotChunks'][number][] = []
  #proposals: ProposalOutcome[] = []
  #readOutcomes: ReadOutcome[] = []
  #transfers: TransferOutcome[] = []
  #changes: ChangeOutcome[] = []
  #events: CoreEvent[] = []

  /** Queues a message that waits for no write. The rules call `CoreState.send`, which decides that. */
  release(message: Message): void {
    // Most iterations send only one, and an array literal allocates a tenth of what the first `push` does.
    if (this.#messages.length === 0) this.#messages = [message]
    else this.#messages.push(message)
  }

  /** Also drops the chunks that were accepted just before, because no other snapshot is received until this one is applied. */
  restore(meta: SnapshotMeta): void {
    this.#restore = meta
    this.#snapshotChunks = []
  }

  load(request: Effects['loads'][number]): void {
    this.#loads.push(request)
  }

  snapshotHandle(effect: SnapshotHandleEffect): void {
    this.#snapshotHandles = [...(this.#snapshotHandles ?? []), effect]
  }

  readSnapshot(request: Effects['snapshotReads'][number]): void {
    this.#snapshotReads.push(request)
  }

  storeChunk(chunk: Effects['snapshotChunks'][number]): void {
    this.#snapshotChunks.push(chunk)
  }

  proposalOutcome(outcome: ProposalOutcome): void {
    this.#proposals.push(outcome)
  }

  readOutcome(outcome: ReadOutcome): void {
    this.#readOutcomes.push(outcome)
  }

  transferOutcome(outcome: TransferOutcome): void {
    this.#transfers.push(outcome)
  }

  changeOutcome(outcome: ChangeOutcome): void {
    this.#changes.push(outcome)
  }

  event(event: CoreEvent): void {
    this.#events.push(event)
  }

  get #isEmpty(): boolean {
    return (
      this.#messages.length === 0 &&
      this.#restore === null &&
      this.#snapshotHandles === undefined &&
      this.#proposals.length + this.#readOutcomes.length + this.#events.length + this.#loads.length === 0 &&
      this.#transfers.length + this.#changes.length + this.#snapshotReads.length + this.#snapshotChunks.length === 0
    )
  }

  /** Returns and clears the pending effects. Most lists are usually empty: for those, the caller gets a shared empty list. */
  take(persist: Effects['persist'], commitIndex: LogIndex | null): Effects {
    if (persist === null && commitIndex === null && this.#isEmpty) return NO_EFFECTS
    const none = NO_EFFECTS
    const effects: Effects = {
      messages: this.#messages.length === 0 ? none.messages : this.#messages,
      persist,
      commitIndex,
      restore: this.#restore,
      loads: this.#loads.length === 0 ? none.loads : this.#loads,
      snapshotHandles: this.#snapshotHandles,
      snapshotReads: this.#snapshotReads.length === 0 ? none.snapshotReads : this.#snapshotReads,
      snapshotChunks: this.#snapshotChunks.length === 0 ? none.snapshotChunks : this.#snapshotChunks,
      proposals: this.#proposals.length === 0 ? none.proposals : this.#proposals,
      reads: this.#readOutcomes.length === 0 ? none.reads : this.#readOutcomes,
      transfers: this.#transfers.length === 0 ? none.transfers : this.#transfers,
      changes: this.#changes.length === 0 ? none.changes : this.#changes,
      events: this.#events.length === 0 ? none.events : this.#events,
    }
    this.#clear()
    return effects
  }

  /** Replaces the lists that `take` has handed out, and keeps the empty ones. */
  #clear(): void {
    this.#restore = null
    this.#snapshotHandles = undefined
    if (this.#messages.length > 0) this.#messages = []
    if (this.#loads.length > 0) this.#loads = []
    if (this.#snapshotReads.length > 0) this.#snapshotReads = []
    if (this.#snapshotChunks.length > 0) this.#snapshotChunks = []
    if (this.#proposals.length > 0) this.#proposals = []
    if (this.#readOutcomes.length > 0) this.#readOutcomes = []
    if (this.#transfers.length > 0) this.#transfers = []
    if (this.#changes.length > 0) this.#changes = []
    if (this.#events.length > 0) this.#events = []
  }
}
