import { type CoreEvent, type Effects, type Input, NO_EFFECTS, type PersistEffect } from '../core/effects.js'
import { BalsaError, invariant } from '../errors.js'
import type { Storage } from '../log/storage.js'
import type { Clock, Random, Timer } from '../ports/clock.js'
import type { StateMachine } from '../ports/state-machine.js'
import type { Transport } from '../ports/transport.js'
import { StateSource } from '../repair/state-source.js'
import type { LogIndex, MemberId, SnapshotMeta, Term } from '../types.js'
import { decodeMessage, encodeMessage, laneOf } from '../wire/message-codec.js'
import { decodeReplicaMessage, isReplicaMessage, REPLICA_MESSAGE_VERSION } from '../wire/replica-messages.js'
import { ApplyLoop, type Place } from './apply-loop.js'
import { AutomaticTransfer } from './automatic-transfer.js'
import { CallGuards } from './calls.js'
import { ChangeTable } from './changes.js'
import type { ConsensusCore } from './consensus-core.js'
import { DurableEnd } from './durable-end.js'
import { EventHub } from './events.js'
import { ForwardReceiver } from './forward-receiver.js'
import { ForwardSender } from './forward-sender.js'
import { Gather } from './gather.js'
import type { ResolvedReplicaOptions } from './options.js'
import { PeerCalls } from './peer-calls.js'
import { forPeer } from './peer-versions.js'
import { type DescribeMember, ProposalTable } from './proposals.js'
import { ReadTable } from './reads.js'
import { routeReplicaMessage } from './replica-routing.js'
import { SnapshotTaker } from './snapshot-taking.js'
import { SnapshotReceiver, SnapshotSender } from './snapshot-transfer.js'
import { StallMonitor } from './stall-monitor.js'
import { StateSharing } from './state-sharing.js'
import { TransferTable } from './transfers.js'
import { Vigil } from './vigil.js'

/** Rounds of one turn; what is still to do then waits for the next one, so that the event loop lives. */
const MAX_ROUNDS = 16

/** Applied in the turn in which they were committed, whatever else happens there. */
const FEW_ENTRIES = 16

/** A round for reads needs no disk, so it is worth a shorter wait than one for commands. */
const READ_SHARE = 3

/** From the last turn in which a lone read waited, in ms: its answer comes in that time, and mostly the next read of the same caller. */
const AWAKE_MS = 0.3

interface DriverPorts<Result> {
  readonly clock: Clock
  readonly random: Random
  readonly storage: Storage
  readonly transport: Transport
  readonly machine: StateMachine<Result>
  /** Where the state machine stands. */
  readonly start: Place
}

/**
 * Joins the pure core with the world. One loop: everything that arrived is stepped, then the effects are taken once and carried out.
 * So commands that arrive together are written, sent and applied together, by load and without a timer (group commit). Every `await` of the
 * replica is out here at the edge; what it brings comes back to the core as an input, and the core's state is read anew.
 */
export class Driver<Result> {
  readonly core: ConsensusCore
  readonly events: EventHub
  readonly guards: CallGuards
  readonly proposals: ProposalTable<Result>
  readonly forwardSender: ForwardSender<Result>
  readonly forwardReceiver: ForwardReceiver<Result>
  readonly calls: PeerCalls
  readonly reads: ReadTable
  readonly transfers: TransferTable
  readonly changes: ChangeTable
  readonly applyLoop: ApplyLoop<Result>
  readonly taker: SnapshotTaker<Result>
  readonly stalls: StallMonitor
  /** Messages of peers that could not be decoded, or were not for this member. */
  droppedMessages = 0
  readonly #clock: Clock
  readonly #storage: Storage
  readonly #transport: Transport
  readonly #sender: SnapshotSender
  /** For a state machine whose state must not run ahead of the log. */
  readonly #durableEnd: DurableEnd | null
  readonly #source: StateSource
  readonly #receiver: SnapshotReceiver
  readonly #automatic: AutomaticTransfer | null
  /** Called after every turn: for conditions that somebody waits for. */
  readonly watchers = new Set<() => void>()

  readonly #gather: Gather
  readonly #readGather: Gather
  readonly #vigil = new Vigil()
  #inbox: Input[] = []
  /** Transfers of leadership and changes of membership. */
  #requests: Input[] = []
  #scheduled = false
  /** What comes now is seen before the turn ends. */
  #stepping = false
  /** Entries wait for the state machine until what others wait for has left. */
  #mustApply = false
  #running = true
  #timer: Timer | null = null
  #timerAtMs = Infinity
  #gatherTimer: Timer | null = null
  #lastTerm: Term
  readonly #machine: StateMachine<Result>
  readonly #options: ResolvedReplicaOptions
  /** The last term in which this process led. */
  #ledTerm: Term | null = null
  /** Until then the leader knows that somebody watches here. */
  #hasteUntilMs = -Infinity
  /** The transport still knows members that an uncommitted change leaves out. */
  #changeUndecided = false
  /** Work under way that a clean stop waits for. */
  #underWay = 0
  #waitingForIdle: (() => void)[] = []
  readonly #onFailure: (error: BalsaError) => void

  constructor(ports: DriverPorts<Result>, core: ConsensusCore, options: ResolvedReplicaOptions, onFailure: (error: BalsaError) => void) {
    const { clock, storage, machine } = ports
    const { limits, snapshots: policy, slowness, gatherMs } = options
    this.core = core
    this.#clock = clock
    this.#storage = storage
    this.#machine = machine
    this.#options = options
    this.#transport = ports.transport
    this.#lastTerm = core.term
    const state = machine.durable ?? null
    this.#durableEnd = state === null ? null : new DurableEnd(storage.recovered.lastIndex, (index) => state.logDurable(index))
    this.#onFailure = onFailure
    this.events = new EventHub(clock)
    this.guards = new CallGuards(clock)
    this.proposals = new ProposalTable(limits, this.guards, () => this.forwardSender.pending)
    const shared = { ...ports, core, options, guards: this.guards, proposals: this.proposals, schedule: () => this.schedule() }
    this.forwardSender = new ForwardSender(shared)
    this.forwardReceiver = new ForwardReceiver(shared)
    this.calls = new PeerCalls({ ...shared, id: core.id, maxVersion: options.versions.max })
    this.#gather = new Gather(gatherMs)
    this.#readGather = new Gather(gatherMs / READ_SHARE)
    this.reads = new ReadTable({ maxPending: limits.maxPendingReads, guards: this.guards, clock, onTurn: () => this.#readOn() })
    this.transfers = new TransferTable(this.guards)
    this.changes = new ChangeTable(this.guards)
    const hooks = {
      input: (input: Input): void => this.input(input),
      failed: (error: unknown): void => this.fail(error),
      track: (work: Promise<unknown>): void => this.track(work),
    }
    this.applyLoop = new ApplyLoop({
      core,
      storage,
      machine,
      clock,
      limits,
      proposals: this.proposals,
      forwarded: this.forwardSender,
      hooks: {
        ...hooks,
        applied: (index, bytes) => this.#applied(index, bytes),
        restored: (meta) => this.#restored(meta),
      },
      start: ports.start,
    })
    const taken = (meta: SnapshotMeta): void => this.events.emit({ type: 'snapshot', meta })
    this.taker = new SnapshotTaker({ core, storage, machine, policy, applyLoop: this.applyLoop, hooks: { ...hooks, taken } })
    const catchUp = (): Promise<unknown> =>
      new Promise((resolve, reject) => this.applyLoop.whenAtRest(({ index }) => void state?.flush(index).then(resolve, reject)))
    const isEnabled = (): boolean => state?.needsWholeSnapshots !== true
    const sharing =
      state?.transfer === undefined
        ? null
        : new StateSharing({ transfer: state.transfer, core, storage, clock, random: ports.random, catchUp, isEnabled })
    const sending = { ...hooks, wholeInsteadOf: (meta: SnapshotMeta): Promise<SnapshotMeta> | null => this.taker.wholeInsteadOf(meta) }
    this.#sender = new SnapshotSender(storage, clock, limits.snapshotBytesPerSecond, sending, sharing)
    this.#source = new StateSource(shared, this)
    this.#receiver = new SnapshotReceiver(storage, hooks, state)
    const request = (ref: number, target: MemberId): void => this.request({ type: 'transfer', ref, target })
    const parts = { core, clock, events: this.events, transfers: this.transfers, request }
    this.#automatic = slowness === null ? null : new AutomaticTransfer(parts, slowness)
    this.stalls = new StallMonitor(this, clock, options)
  }

  set unfit(reason: string | null) {
    if (this.#automatic !== null) this.#automatic.unfit = reason
  }

  get running(): boolean {
    return this.#running
  }

  /** Peers may be heard from here on. */
  async start(): Promise<void> {
    this.#tellPeers()
    await this.#transport.start({
      onMessage: (from, message) => this.#receive(from, message),
      onPeerState: (id, up) => {
        if (!this.#running) return
        if (!up) this.input({ type: 'peerLost', peer: id })
        if (!up) this.calls.peerLost(id)
        this.events.emit({ type: 'peer', id, up })
      },
      onExpelled: (error) => this.fail(error),
    })
    this.schedule()
  }

  input(input: Input): void {
    if (!this.#running) return
    // Most turns begin with one input: an array that is made with it is a tenth of one that grows by `push`.
    if (this.#inbox.length === 0) this.#inbox = [input]
    else this.#inbox.push(input)
    this.schedule()
  }

  /** Asks the core to hand over leadership or to change the membership; not before the commands that arrived earlier in the same turn. */
  request(request: Extract<Input, { type: 'transfer' | 'change' }>): void {
    this.#requests.push(request)
    this.schedule()
  }

  /** Makes sure that a turn comes soon: after all input that has already arrived was delivered. */
  schedule(): void {
    if (this.#scheduled || this.#stepping || !this.#running) return
    this.#scheduled = true
    this.#clock.defer(this.#turn)
  }

  track(work: Promise<unknown>): void {
    // Whoever began the work deals with its failure; here only its end counts.
    this.#underWay++
    work.then(this.#workEnded, this.#workEnded)
  }

  readonly #workEnded = (): void => {
    if (--this.#underWay > 0) return
    const waiting = this.#waitingForIdle
    this.#waitingForIdle = []
    for (const resolve of waiting) resolve()
  }

  readonly describe: DescribeMember = (id) => {
    const member = this.core.configuration.members.find((each) => each.id === id)
    return member === undefined ? {} : { name: member.name, address: this.#options.addressOf(member) }
  }

  /** Something that cannot be survived: stops at once, so that nothing is sent or answered on a broken base. */
  fail(error: unknown): void {
    if (!this.#running) return
    const fatal = error instanceof BalsaError ? error : new BalsaError('INVARIANT', `unexpected error: ${String(error)}`, { cause: error })
    this.events.emit({ type: 'fatal', error: fatal })
    this.stop(fatal)
    this.#onFailure(fatal)
  }

  /** No more turns; everybody who waits is told. */
  stop(cause?: BalsaError): void {
    if (!this.#running) return
    this.#running = false
    this.#timer?.cancel()
    this.#timer = null
    this.#gatherTimer?.cancel()
    this.#inbox = []
    this.#requests = []
    this.applyLoop.stop()
    this.stalls.stop()
    this.taker.stop(cause)
    this.#sender.stop()
    this.#receiver.stop()
    this.#source.stop()
    this.proposals.stop(cause)
    this.forwardSender.stop(cause)
    this.forwardReceiver.close()
    this.calls.stop()
    this.reads.stop(cause)
    this.transfers.stop(cause)
    this.changes.stop(cause)
    this.guards.stop()
    for (const watcher of [...this.watchers]) watcher()
    this.watchers.clear()
  }

  /** Resolves when nothing that was begun is under way any more. */
  async idle(): Promise<void> {
    while (this.#underWay > 0) await new Promise<void>((resolve) => this.#waitingForIdle.push(resolve))
  }

  #receive(from: MemberId, bytes: Uint8Array): void {
    if (!this.#running) return
    try {
      if (isReplicaMessage(bytes) && this.#options.versions.max >= REPLICA_MESSAGE_VERSION)
        return routeReplicaMessage(this, from, decodeReplicaMessage(bytes))
      const message = decodeMessage(bytes)
      if (message.from === from && message.to === this.core.id) this.input({ type: 'message', message })
      else this.droppedMessages++
    } catch (error) {
      // A peer's broken bytes are the peer's trouble: they are counted, and the protocol repeats what matters.
      if (error instanceof BalsaError && error.family === 'refused') this.droppedMessages++
      else this.fail(error)
    }
  }

  readonly #turn = (): void => {
    this.#scheduled = false
    if (!this.#running) return
    try {
      let rounds = 0
      let nowMs = this.#clock.now()
      this.#stepping = true
      if (this.#mustApply) this.#apply()
      while (this.#running && rounds < MAX_ROUNDS && (this.#step(nowMs) || this.#applyFew())) {
        rounds++
        const effects = this.core.takeEffects()
        if (effects === NO_EFFECTS) this.applyLoop.pump()
        else this.#dispatch(effects)
        nowMs = this.#clock.now()
      }
      this.#stepping = false
      if (!this.#running) return
      this.forwardSender.flush(nowMs)
      this.forwardReceiver.flush()
      this.#automatic?.turned(nowMs)
      this.stalls.update()
      // Not beside commands: the threads that write them need the processors.
      const mayPoll = this.#options.busyPolling && this.#vigil.isKept(this.reads.pending, nowMs)
      if (mayPoll && this.proposals.pending === 0) this.#clock.stayAwake?.(AWAKE_MS)
      if (rounds === MAX_ROUNDS || this.#mustApply) this.schedule()
      this.#armTimer()
      this.#armGatherTimer()
      if (this.watchers.size > 0) for (const watcher of [...this.watchers]) watcher()
    } catch (error) {
      this.fail(error)
    }
  }

  /**
   * Gives the core everything that has arrived; the clock comes last, so that after a pause a waiting message is heard before a timer
   * fires.
   */
  #step(nowMs: number): boolean {
    const { core } = this
    const inbox = this.#inbox
    let stepped = inbox.length > 0
    if (stepped) {
      this.#inbox = []
      for (const input of inbox) core.step(input, nowMs)
    }
    if (core.role === 'leader' && core.term !== this.#ledTerm) this.#beginLeading()
    if (this.proposals.hasQueued && !this.#holds(this.#gather, this.proposals, nowMs)) {
      this.proposals.refuseOtherTerms(core.term)
      const proposals = this.proposals.take()
      if (proposals.length > 0) {
        core.step({ type: 'propose', proposals }, nowMs)
        stepped = true
      }
    }
    if (this.reads.hasQueued && !this.#holds(this.#readGather, this.reads, nowMs)) {
      const ref = this.reads.take()
      if (ref !== null) {
        core.step({ type: 'read', ref }, nowMs)
        stepped = true
      }
    }
    if (this.#requests.length > 0) {
      for (const request of this.#requests.splice(0)) core.step(request, nowMs)
      stepped = true
    }
    if (nowMs >= core.deadlineMs()) {
      core.step({ type: 'tick' }, nowMs)
      stepped = true
    }
    return stepped
  }

  #beginLeading(): void {
    this.#ledTerm = this.core.term
    this.forwardReceiver.lead(this.core.term)
    const command = this.#options.firstCommand?.({ index: this.core.lastIndex }) ?? null
    if (command !== null) this.proposals.addFirst(command)
  }

  #holds(gather: Gather, { queued, pending }: { readonly queued: number; readonly pending: number }, nowMs: number): boolean {
    return gather.holds(queued, pending - queued, nowMs)
  }

  #dispatch(effects: Effects): void {
    for (const event of effects.events) this.#coreEvent(event)
    if (effects.proposals.length > 0) this.proposals.outcomes(effects.proposals, this.core.term, this.describe)
    this.forwardReceiver.flush()
    // Messages that may leave at once leave before the disk is asked: the leader replicates while its own disk works.
    for (const message of effects.messages) {
      this.#transport.send(message.to, laneOf(message), encodeMessage(forPeer(message, this.#transport, this.#options.versions.max)))
      if (message.type === 'installSnapshot') this.#sender.sent(message)
    }
    const persisted = effects.persist === null ? null : this.#persist(effects.persist)
    this.#answerCallers(effects)
    if (effects.restore !== null) {
      invariant(persisted !== null, 'a snapshot is installed by a persist effect that takes its time')
      this.proposals.replacedBySnapshot(effects.restore.index)
      this.applyLoop.restore(effects.restore, persisted)
    }
    for (const load of effects.loads) this.#load(load)
    for (const read of effects.snapshotReads) this.#sender.read(read)
    for (const chunk of effects.snapshotChunks) this.#receiver.store(chunk)
    if (effects.commitIndex !== null) {
      this.applyLoop.commit(effects.commitIndex)
      if (this.#changeUndecided) this.#tellPeers()
      if (this.events.wants('commit')) this.events.emit({ type: 'commit', index: effects.commitIndex })
    }
    if (effects.reads.length > 0) this.#readsReady()
    // Others wait for what was sent and for what goes to the disk: it leaves first, because applying takes long.
    if (effects.messages.length === 0 && effects.persist === null) this.applyLoop.pump()
    else this.#mustApply ||= this.applyLoop.hasWork
  }

  #apply(): void {
    this.#mustApply = false
    this.applyLoop.pump()
  }

  /** Answers whether it did. Where there is little to apply, a turn of the event loop for it alone would cost as much. */
  #applyFew(): boolean {
    if (!this.#mustApply || this.applyLoop.backlog > FEW_ENTRIES) return false
    this.#transport.flush?.()
    this.#apply()
    return true
  }

  /**
   * Everybody in the configuration in force, and in the committed one as long as they differ: a change that may never be decided must not
   * keep this member from answering a leader that the change leaves out.
   */
  #tellPeers(): void {
    const { core } = this
    const { members } = core.configuration
    const committed = core.configurationAt(core.commitIndex)
    const leaving = committed.members.filter(({ id }) => members.every((member) => member.id !== id))
    this.#changeUndecided = leaving.length > 0 || committed.removed.length !== core.configuration.removed.length
    // Only a committed removal is told to the removed: it ends them for good.
    this.#transport.setPeers([...members, ...leaving], committed.removed)
  }

  #answerCallers(effects: Effects): void {
    const { core, proposals } = this
    if (effects.transfers.length > 0) this.transfers.outcomes(effects.transfers, core.leaderId, this.describe)
    if (effects.changes.length > 0) this.changes.outcomes(effects.changes, this.describe)
    if (effects.reads.length > 0) this.reads.outcomes(effects.reads, this.describe)
    const leads = core.role === 'leader'
    if (proposals.hasAccepted && (!leads || core.term !== this.#lastTerm)) {
      proposals.leadershipEnded(leads ? core.term : null, core.commitIndex)
    }
    this.#lastTerm = core.term
  }

  /** Null when the effect is durable already: the core hears of it in this turn. */
  #persist(effect: PersistEffect): Promise<void> | null {
    this.#transport.flush?.()
    this.#automatic?.writeBegan(this.#clock.now())
    this.stalls.writeBegan()
    const durable = this.#storage.persist(effect)
    this.#durableEnd?.begun(effect)
    if (durable === null) {
      this.#persisted(effect.sequence)
      return null
    }
    // One reaction for everything that follows, as this is once for each write: that is why it does not go through `track`.
    this.#underWay++
    durable.then(
      () => {
        try {
          this.#persisted(effect.sequence)
        } catch (error) {
          // The state, which is told, may have found out that its disk has failed.
          this.fail(error)
        }
        this.#workEnded()
      },
      (error: unknown) => {
        this.fail(error)
        this.#workEnded()
      },
    )
    return durable
  }

  #persisted(sequence: number): void {
    this.#automatic?.writeEnded(this.#clock.now())
    this.stalls.writeEnded()
    this.#durableEnd?.ended()
    this.input({ type: 'persisted', sequence })
  }

  #load({ peer, from, to, maxBytes }: Effects['loads'][number]): void {
    this.track(
      this.#storage.readEntries(from, to, maxBytes).then(
        (entries) => this.input({ type: 'loaded', peer, from, entries }),
        (error: unknown) => this.fail(error),
      ),
    )
  }

  #coreEvent(event: CoreEvent): void {
    switch (event.type) {
      case 'configuration':
        this.#tellPeers()
        this.events.emit({ type: 'membership', index: event.index, configuration: event.configuration })
        return
      case 'role':
        if (event.role !== 'leader') this.#sender.releaseAll()
        this.events.emit(event)
        return
      case 'truncated':
        this.events.emit(event)
        return
      case 'peerState':
        // Shown by `status()`; it changes too often to be told.
        if (event.state !== 'snapshot') this.#sender.release(event.peer)
        return
    }
  }

  #applied(index: LogIndex, bytes: number): void {
    this.input({ type: 'applied', index })
    this.#readsReady()
    this.taker.applied(bytes)
    this.#receiver.applied(index)
    this.#askForHaste()
  }

  /** A leader sends entries at once to members that read. Somebody who watches here waits for them like a reader, but asks for nothing. */
  #askForHaste(): void {
    if (this.core.role !== 'follower' || this.#machine.isWatched?.() !== true) return
    const nowMs = this.#clock.now()
    if (nowMs < this.#hasteUntilMs) return
    this.#hasteUntilMs = nowMs + this.#options.core.heartbeatIntervalMs / 2
    // Whether it is answered does not matter.
    this.reads.add({}, () => null).catch(() => undefined)
    this.schedule()
  }

  #restored(meta: SnapshotMeta): void {
    this.forwardSender.skipped(meta.index)
    this.taker.restored(meta)
    this.#receiver.restored()
    this.events.emit({ type: 'restored', meta })
    this.input({ type: 'applied', index: meta.index })
    this.#readsReady()
  }

  /** Reads that had to wait for time. A turn tells those who wait for their end. */
  #readOn(): void {
    this.#readsReady()
    this.schedule()
  }

  /** Reads run only while the state machine is at rest: between two batches, never in the middle of one. */
  #readsReady(): void {
    if (this.applyLoop.atRest) this.reads.applied(this.applyLoop.appliedIndex)
  }

  #armTimer(): void {
    const deadlineMs = this.core.deadlineMs()
    // A timer that fires too early costs one empty turn; setting it anew for every message costs more.
    if (this.#timerAtMs <= deadlineMs) return
    this.#timer?.cancel()
    this.#timerAtMs = deadlineMs
    this.#timer = this.#clock.setTimer(Math.max(0, deadlineMs - this.#clock.now()), this.#timerFired)
  }

  /**
   * A round that is held back sets out although nothing else happens. When it leaves earlier the timer stays: an empty turn costs less than
   * to set one for each round.
   */
  #armGatherTimer(): void {
    const untilMs = Math.min(this.#gather.untilMs, this.#readGather.untilMs)
    if (this.#gatherTimer !== null || untilMs === Infinity) return
    this.#gatherTimer = this.#clock.setTimer(Math.max(0, untilMs - this.#clock.now()), () => {
      this.#gatherTimer = null
      this.schedule()
    })
  }

  readonly #timerFired = (): void => {
    this.#automatic?.timerFired(this.#clock.now() - this.#timerAtMs)
    this.#timer = null
    this.#timerAtMs = Infinity
    // Most messages move the deadline: then there is nothing to do yet.
    if (this.#clock.now() < this.core.deadlineMs()) this.#armTimer()
    // Not here and now: messages that arrived during a pause of the process come first.
    else this.schedule()
  }
}
