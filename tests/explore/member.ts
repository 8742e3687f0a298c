/** One member of the searched cluster: the production core, the fake disk of the golden scripts, and a clock of its own. */
import { encodeConfiguration } from '../../packages/raft/src/base/configuration-codec.js'
import { asIndex, asMemberId, asTerm, EntryType } from '../../packages/raft/src/base/types.js'
import type { Effects } from '../../packages/raft/src/core/effects.js'
import type { Message } from '../../packages/raft/src/core/messages.js'
import type { CoreState } from '../../packages/raft/src/core/state.js'
import { DrivenCore } from '../../packages/raft/src/testing/core/driven-core.test-support.js'
import { proposedConfiguration, SNAPSHOT_BYTES } from '../../packages/raft/src/testing/core/golden-cluster.test-support.js'
import { changesOf } from '../../packages/raft/src/testing/core/golden-script.test-support.js'
import { configurationOf } from '../../packages/raft/src/testing/core/test-cluster.test-support.js'
import type { Action } from './actions.js'
import { type Bounds, type Change, LONG_PAUSE_MS, upTo, WAIT_MS } from './bounds.js'
import { checkDurableBeforeSent, Violation } from './checks.js'

/** Every proposal has this command. Entries still differ by index and term. */
export const COMMAND = 'x'
const PAYLOAD = new TextEncoder().encode(COMMAND)

export interface Output {
  readonly messages: Message[]
  /** The reads that were confirmed, by their number, each with its read index. */
  readonly reads: { readonly ref: number; readonly index: number }[]
}

export class Member {
  readonly driven: DrivenCore
  nowMs = 0
  starts = 0
  readonly #bounds: Bounds
  #output: Output = { messages: [], reads: [] }

  constructor(id: number, bounds: Bounds) {
    this.#bounds = bounds
    const initial = { ...configurationOf(upTo(bounds.voters)), witnesses: bounds.witnesses.map(asMemberId) }
    this.driven = new DrivenCore(id, id <= bounds.voters ? initial : configurationOf([]), {
      nowMs: () => this.nowMs,
      observe: (effects) => this.#observe(effects),
      respond: (effects) => this.#respond(effects),
    })
    if (bounds.hasSlowDisks) this.driven.slowWork = []
    this.#start()
  }

  /** The core's private state, which bundle.mjs makes readable. */
  get state(): CoreState {
    return (this.driven.running as unknown as { $state: CoreState }).$state
  }

  #start(): void {
    // The first draw numbers the ReadIndex requests, so it must differ at each start. Later draws only place timeouts.
    const draws = [this.starts++ / 16]
    this.driven.start({ ...this.#bounds.options, random: { next: () => draws.pop() ?? 0 } })
  }

  /** Throws a Violation, or the error with which the core has stopped. */
  take(action: Action): Output {
    this.#output = { messages: [], reads: [] }
    this.#act(action)
    return this.#output
  }

  #act(action: Action): void {
    const { driven } = this
    switch (action.type) {
      case 'receive':
        return this.#receive(action.message)
      case 'timeout':
        return this.#tick(LONG_PAUSE_MS)
      case 'tick':
        return this.#tick(this.#bounds.ticksMs[action.number] ?? 0)
      case 'wait':
        return this.#tick(WAIT_MS)
      case 'pause':
        this.nowMs += LONG_PAUSE_MS
        return
      case 'persist':
        driven.completeWrite()
        return
      case 'verify':
        return driven.finishSlowWork(action.nth)
      case 'crash':
        driven.crash(action.steps)
        return this.#start()
      case 'propose':
        return driven.step({ type: 'propose', proposals: [{ ref: 1, type: EntryType.command, payload: PAYLOAD }] })
      case 'read':
        return driven.step({ type: 'read', ref: action.number })
      case 'transfer':
        return driven.step({ type: 'transfer', ref: 1, target: asMemberId(action.target) })
      case 'change':
        return this.#change(this.#bounds.changes[action.number] as Change)
      case 'snapshot':
        return this.#takeSnapshot(action.index)
      case 'loseLog':
        return driven.loseLog(this.starts)
      case 'rejoin':
        driven.resetLog()
        return this.#start()
    }
  }

  #change(change: Change): void {
    if ('add' in change) return this.driven.step({ type: 'change', ref: 1, changes: changesOf(change.remove, change.add), force: true })
    const payload = encodeConfiguration(proposedConfiguration(change.voters, change.outgoing, []))
    this.driven.step({ type: 'propose', proposals: [{ ref: 1, type: EntryType.configuration, payload }] })
  }

  #receive(message: Message): void {
    this.driven.step({ type: 'message', message })
    const request = this.driven.receiveInRepair(message)
    if (request !== null) this.#output.messages.push(request)
  }

  #tick(ms: number): void {
    this.nowMs += ms
    this.driven.step({ type: 'tick' })
  }

  /** Snapshots at one index have the same checksum on every member, so a transfer can continue under another leader. */
  #takeSnapshot(at: number): void {
    const { disk, running: core } = this.driven
    const index = asIndex(at)
    const term = asTerm(core.termAt(index) ?? 0)
    const meta = { index, term, timeMs: 0, configuration: core.configurationAt(index), sizeBytes: SNAPSHOT_BYTES, checksum: index }
    disk.writeSnapshot(meta)
    this.driven.step({ type: 'snapshotTaken', meta, firstIndexToKeep: asIndex(index + 1) })
  }

  #observe({ messages, reads, restore }: Effects): void {
    if (restore !== null && this.driven.isWaitingFor('applied'))
      throw new Violation('one restore at a time', `member ${this.driven.id} installs snapshot ${restore.index} while it restores another`)
    for (const message of messages) checkDurableBeforeSent(this.driven, message)
    this.#output.messages.push(...messages)
    for (const read of reads) if ('index' in read) this.#output.reads.push(read)
  }

  /** No entry leaves the core's cache, so there are no loads. */
  #respond(effects: Effects): void {
    this.driven.respondAtOnce(effects)
    if (!this.#bounds.hasSlowDisks) this.driven.flush()
  }
}
