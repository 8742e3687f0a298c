/**
 * The lifecycle of a member, for any state machine and every entry point. After `findStartingPoint` (bootstrap.ts):
 *
 *   claim the directory -> open -> serve -> stop
 *                           ^        |
 *                           +-repair-+  after corruption or divergence
 *
 * At most one run is open at a time, and a repair works only between two runs. A shortage of disk space or file descriptors makes file
 * operations wait. If a shortage still ends a run, the member reopens once it has passed.
 */
import { type AbortSignalLike, BalsaError, invariant, messageOf } from '@balsa/util/internal'
import { isOutOfDescriptors } from '../space/disk-space.js'
import { isDamage } from '../repair/files.js'
import { SelfRepair } from '../repair/self-repair.js'
import { waitingForDescriptors } from '../space/waiting-file-system.js'
import { RECOVERY } from '../replica/apply/recovery.js'
import type { CloseOptions } from '../replica/replica.js'
import { AddressKeeper, type AddressKeeperOptions } from './address-keeper.js'
import { InvitedError, withDamageAdvice } from './advice.js'
import { FileWatch } from './file-watch.js'
import { growthChanges } from './growth.js'
import { LogReplacedError } from './lost-files.js'
import type { LifecycleOptions, MemberFront } from './options.js'
import { claimDirectory, type LabelStep } from './ownership.js'
import { adoptRestoredFiles } from './restored-files.js'
import { MemberRun } from './run.js'
import { StorageHealth } from './storage-health.js'
import { StorageEvent } from './storage-events.js'

const GROW_TIMEOUT_MS = 30_000
const REOPEN_PAUSE_MS = 250

const ignore = (): void => undefined

/** A minimal abort signal, because this package cannot use the platform's AbortController. */
export class StopSignal implements AbortSignalLike {
  aborted = false
  readonly #listeners = new Set<() => void>()

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.add(listener)
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.delete(listener)
  }

  readonly abort: () => void = () => {
    this.aborted = true
    for (const listener of [...this.#listeners]) listener()
  }
}

export class Lifecycle<Parts, Front extends MemberFront> {
  readonly health: StorageHealth
  /** Resolves when a started member has stopped permanently: to null after `close`, otherwise to the fatal error. Never rejects. */
  readonly stopped: Promise<BalsaError | null>
  /** Resolves when `front` has been replaced or the member has stopped. */
  superseded: Promise<unknown> = Promise.resolve()
  #options: LifecycleOptions<Parts, Front>
  readonly #repair: SelfRepair
  readonly #files: FileWatch | null
  readonly #openSpace: (() => Promise<void>) | undefined
  readonly #stop = new StopSignal()
  #label: LabelStep = () => Promise.resolve()
  /** Closes the temporary listener that responds to probes on the peer port until the first transport listens there. */
  #stopAnnouncing: (() => Promise<void>) | undefined
  readonly #stopped = Promise.withResolvers<BalsaError | null>()
  #serving: { readonly run: MemberRun; readonly front: Front } | null = null
  #closing: Promise<void> | null = null

  constructor(options: LifecycleOptions<Parts, Front>, health: StorageHealth = new StorageHealth(options.clock, options.logger)) {
    const { directory, crc32, clock, random, network, repair } = options
    this.#files = options.holdFile === undefined ? null : new FileWatch(options)
    const fileSystem = waitingForDescriptors(this.#files ?? options.fileSystem, health.descriptors)
    this.health = health
    this.#openSpace = options.freeBytes && (() => health.space.open(options))
    this.stopped = this.#stopped.promise
    this.#options = { ...options, fileSystem }
    this.#repair = new SelfRepair({
      quarantineState: () => Promise.resolve(),
      ...repair,
      fileSystem,
      directory,
      crc32,
      clock,
      random,
      saveTurn: options.saveTurn,
      segmentBytes: options.storage?.segmentBytes,
      expectsPeers: options.members.length !== 1,
      createTransport:
        network &&
        (({ incarnation }, peers) =>
          network.createTransport({
            identity: this.#options.identity,
            incarnation,
            peers,
            view: () => null,
            beforeListen: this.#freePort,
          })),
      onEvent: (event) => {
        health.record(event)
        repair?.onEvent?.(event)
      },
    })
  }

  readonly #freePort = async (): Promise<void> => {
    const stop = this.#stopAnnouncing
    this.#stopAnnouncing = undefined
    await stop?.()
  }

  /** The object that serves callers in the newest run. It is closed while the member repairs itself. */
  get front(): Front {
    return this.#current.front
  }

  get #current(): { readonly run: MemberRun; readonly front: Front } {
    invariant(this.#serving !== null, 'the member has started')
    return this.#serving
  }

  /** Whether the member will open again after a run has ended with this error. */
  reopensAfter(error: unknown): boolean {
    const { reopens, discovery } = this.#options
    const rejoins = error instanceof InvitedError && error.keepsId && discovery?.findAgain !== undefined
    const isCurable = isDamage(error) || isOutOfDescriptors(error) || error instanceof LogReplacedError
    return !this.#stop.aborted && (rejoins || (reopens !== false && isCurable))
  }

  /** Adds the advice of `stopped` to the error that has ended the run. Pending calls fail before `stopped` resolves. */
  withAdvice(error: BalsaError): BalsaError {
    return withDamageAdvice(this.#options, this.#current.run.explain(error))
  }

  /** Resolves when the member takes part in consensus. Nothing stays open if it fails. */
  async start(): Promise<void> {
    const { signal, discovery, waitsAtStart = false } = this.#options
    if (signal?.aborted === true) this.#stop.abort()
    signal?.addEventListener('abort', this.#stop.abort)
    try {
      if (discovery !== undefined && discovery.peers.length > 0) this.#stopAnnouncing = await discovery.announceData()
      this.#label = await claimDirectory(this.#options)
      if (this.#openSpace !== undefined) await this.#openSpace()
      if (this.#files !== null) await adoptRestoredFiles(this.#options)
      await this.#open(undefined, waitsAtStart)
      await this.#grow()
      const { replacement } = this.#current.run
      if (replacement !== null) await replacement.granted(this.#stop)
      if (this.#stop.aborted) throw new BalsaError('ABORTED', 'the start of the member was aborted', { cause: signal?.reason })
    } catch (error) {
      await this.#freePort()
      await this.#serving?.run.close().catch(ignore)
      throw withDamageAdvice(this.#options, (await this.#serving?.run.ended()) ?? error)
    } finally {
      signal?.removeEventListener('abort', this.#stop.abort)
    }
    void this.#supervise().then(this.#stopped.resolve)
  }

  /** Stops gracefully, or ends a repair. After a fatal error, it closes whatever the facade still has open. Idempotent. */
  close(options: CloseOptions = { transferLeadership: true }): Promise<void> {
    this.#closing ??= this.#close(options)
    return this.#closing
  }

  async #close(options: CloseOptions): Promise<void> {
    const { run, front } = this.#current
    this.#stop.abort()
    front.stopping?.(null)
    const hasFailed = run.consensus.replica.status().state === 'failed'
    try {
      await run.close(options)
    } catch (error) {
      // Ignore the error after a failure: the final checkpoint fails on the same disk, and `stopped` already reports the cause.
      if (!hasFailed) throw error
    } finally {
      await this.stopped
    }
  }

  async #open(damage: BalsaError | undefined, waits: boolean): Promise<void> {
    const options = this.#options
    const previous = this.#serving?.run.consensus.replica.status().state ?? 'closed'
    invariant(previous === 'closed' || previous === 'failed', 'files are repaired and reopened only after their replica has stopped', {
      previous,
    })
    const signal = this.#stop
    const timeoutMs = this.#serving === null ? options.openTimeoutMs : undefined
    const once = () => this.#openOnce(waits)
    const repaired = () => (options.reopens === false ? once() : this.#repair.open(once, { damage, signal, timeoutMs }))
    signal.addEventListener('abort', this.health.stopWaiting)
    const { run, parts } = await (options.whileOpening?.(repaired) ?? repaired()).finally(() =>
      signal.removeEventListener('abort', this.health.stopWaiting),
    )
    try {
      this.#serving = { run, front: await options.serve(parts, run) }
    } catch (error) {
      await run.close().catch(ignore)
      throw error
    }
  }

  async #openOnce(waits: boolean): Promise<{ readonly run: MemberRun; readonly parts: Parts }> {
    const run = new MemberRun(this.#options, {
      health: this.health,
      repair: this.#repair,
      files: this.#files,
      label: this.#label,
      beforeListen: this.#freePort,
    })
    if (waits && !this.#stop.aborted) this.health.startWaiting()
    try {
      const parts = await this.#options.open(run)
      await run.refuseRivals()
      await run.consensus.replica[RECOVERY].replay({ signal: this.#stop })
      if (this.#options.hidesPartialState === true) await this.#catchUp(run)
      return { run, parts }
    } catch (error) {
      // Ignore a failure to close, which is only a consequence of the original error.
      await run.close().catch(ignore)
      throw error
    }
  }

  /** Catches up before serving. A partial state would report keys as absent, and might not have authentication enabled yet. */
  async #catchUp(run: MemberRun): Promise<void> {
    const { replica, storage } = run.consensus
    this.health.isStatePartial ||= storage.recovered.voteFloor !== undefined
    try {
      if (!this.health.isStatePartial) {
        if (this.#serving === null && run.replacement !== null) await run.replacement.granted(this.#stop, 'appliedIndex')
        return
      }
      await replica.waitFor('caught-up', { signal: this.#stop })
    } catch (error) {
      throw replica.status().state === 'running' ? error : ((await run.ended()) ?? error)
    }
    this.health.isStatePartial = false
    this.#options.logger.info(
      { event: StorageEvent.repair, appliedIndex: replica.status().appliedIndex },
      'repair: complete, the member has caught up',
    )
  }

  async #grow(): Promise<void> {
    const { run, front } = this.#current
    const { replica } = run.consensus
    const { configuration } = replica.status()
    const changes = growthChanges(this.#options, configuration)
    if (changes.length === 0) return
    await replica.waitFor('caught-up', { signal: this.#stop })
    await front.changeMembership(changes, GROW_TIMEOUT_MS)
  }

  /** Adopts the identity of the cluster that expects this member to join. Only for a directory that has seen no election. */
  async #rejoin(): Promise<void> {
    const found = await this.#options.discovery?.findAgain?.()
    if (found === undefined) return
    const { members, ...identity } = found
    this.#options = { ...this.#options, identity, members }
  }

  async #announceAddress(): Promise<void> {
    const { network, clock, logger, name, growth, acceptsAnyName = false } = this.#options
    if (network?.advertise === undefined) return
    const { run, front } = this.#current
    const { replica, transport } = run.consensus
    await replica.waitFor('caught-up')
    const logged = replica.status().configuration.members.find(({ id }) => id === replica.id)
    const options: AddressKeeperOptions = {
      clock,
      logger,
      name: acceptsAnyName || logged?.name === growth?.formerName ? '' : name,
      advertisePeer: network.advertise.peer,
      advertiseClient: network.advertise.client ?? logged?.clientAddress ?? '',
      status: () => replica.status(),
      hasMoved: (id) => transport.hasMoved?.(id) ?? false,
      admin: { changeMembership: (changes, { deadlineMs }) => front.changeMembership(changes, deadlineMs) },
    }
    const keeper = new AddressKeeper(options)
    void replica.closed.then(() => keeper.stop())
    await keeper.run()
  }

  async #supervise(): Promise<BalsaError | null> {
    for (;;) {
      // Ignore the error: the announcement fails only if the replica stops first.
      this.#announceAddress().catch(ignore)
      const next = this.#nextRun()
      this.superseded = next
      const outcome = await next
      if (outcome === 'reopened') continue
      this.#stop.abort()
      if (outcome === null) return null
      const { code, message, hint, stack } = withDamageAdvice(this.#options, outcome)
      const fields = { code, error: message, ...(hint === undefined ? {} : { hint }), ...(code === 'INVARIANT' ? { stack } : {}) }
      if (code === 'REMOVED') this.#options.logger.warn(fields, 'this member was removed from the cluster, and has stopped')
      else this.#options.logger.error(fields, 'the member has stopped after a fatal error')
      return outcome
    }
  }

  async #nextRun(): Promise<BalsaError | null | 'reopened'> {
    const { run, front } = this.#current
    // Notify the facade immediately: closing the log can be slow on a failing disk, and probes must report the failure meanwhile.
    run.consensus.replica.on('fatal', (event) => this.#options.clock.defer(() => front.stopping?.(event.error)))
    const error = await run.ended()
    front.stopping?.(error)
    if (error === null || !this.reopensAfter(error)) return error
    await run.close().catch(ignore)
    for (let damage = isDamage(error) ? error : undefined; ; damage = undefined) {
      if (damage === undefined) await new Promise<void>((resolve) => this.#options.clock.setTimer(REOPEN_PAUSE_MS, resolve))
      if (this.#stop.aborted) return error
      try {
        this.health.descriptors.start()
        if (error instanceof InvitedError) await this.#rejoin()
        await this.#open(damage, true)
        if (this.#closing !== null) await this.#current.run.close()
        return 'reopened'
      } catch (cause) {
        if (this.#closing !== null) return error
        if (isOutOfDescriptors(cause)) continue
        return cause instanceof BalsaError
          ? cause
          : new BalsaError('IO_ERROR', `reopening the member failed: ${messageOf(cause)}`, { cause })
      }
    }
  }
}
