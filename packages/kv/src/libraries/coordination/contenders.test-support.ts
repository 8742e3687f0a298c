import {
  type AppliedCommand,
  asIndex,
  asTerm,
  BalsaError,
  type Clock,
  ManualClock,
  type Random,
  SeededRandom,
  type Timer,
} from '@balsa/raft'
import { toKeyRange } from '../../api/calls/selection.js'
import { MAX_CLUSTER_VERSION } from '../../../../machine/src/model/cluster-version.js'
import { type Command, encodeCommand } from '../../../../machine/src/model/command.js'
import { type EmbeddedReplica, EmbeddedStore } from '../../store/embedded-store.test-support.js'
import type { KvAnswer, KvQuery } from '../../../../machine/src/model/kv-queries.js'
import { KvStateMachine } from '../../../../machine/src/machine/kv-state-machine.js'
import type { KeyValueStore } from '../../api/key-value-store.js'
import { KeyValue, type Selection, type WatchEvent, type WatchOptions } from '../../api/store-types.js'
import type { CommandResult } from '../../../../machine/src/model/result.js'
import type { WatchHub } from '../../../../machine/src/watch/hub.js'
import type { CoordinationEnvironment } from './environment.js'

/** The longest interval at which a real leader advances cluster time. */
const ADVANCE_EVERY_MS = 50

/** A cluster without consensus: one state machine that applies commands at once, on a manual clock. */
export class OneLog {
  readonly clock = new ManualClock()
  readonly machine = new KvStateMachine({ clock: this.clock })
  readonly random: SeededRandom
  readonly commands: Command['type'][] = []
  /** `silent`: no responses. `refuses`: every request gets NO_LEADER. `away`: like `refuses`, and cluster time stands still. */
  fault: 'silent' | 'refuses' | 'away' | null = null
  #awayMs = 0

  constructor(seed = 1) {
    this.random = new SeededRandom(seed)
    this.apply(encodeCommand({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }))
    const advance = (): void => {
      this.clock.setTimer(ADVANCE_EVERY_MS, advance)
      if (this.fault === null) this.apply(encodeCommand({ type: 'advance' }))
      if (this.fault === 'away') this.#awayMs += ADVANCE_EVERY_MS
    }
    advance()
  }

  apply(command: Uint8Array): CommandResult {
    const entry: AppliedCommand = {
      index: asIndex(this.machine.appliedIndex + 1),
      term: asTerm(1),
      timeMs: Math.floor(this.clock.now() - this.#awayMs),
      command,
    }
    const [result] = this.machine.applyAtOnce([entry])
    if (result === undefined) throw new Error('the machine gave no result')
    return result
  }

  /** Returns `key=value` for each key with the prefix, oldest first. */
  keys(prefix: string): string[] {
    const text = (bytes: Uint8Array | string): string => (typeof bytes === 'string' ? bytes : String.fromCharCode(...bytes))
    const bytes = (from: string): Uint8Array => Uint8Array.from(from, (character) => character.charCodeAt(0))
    const request = { key: bytes(prefix), rangeEnd: bytes(`${prefix}\u00ff`), revision: 0, limit: 0, counted: false }
    const rest = { sortTarget: 'createRevision', descending: false, keysOnly: false, countOnly: false } as const
    const bounds = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 }
    const found = this.machine.query({ type: 'range', request: { ...request, ...rest, ...bounds }, maxBytes: Number.POSITIVE_INFINITY })
    return (found.result?.entries ?? []).map(({ key, value }) => `${text(key)}=${text(value)}`)
  }

  run<T>(work: Promise<T>, limitMs = 120_000): Promise<T> {
    return this.clock.settled(work, limitMs)
  }

  until(condition: () => boolean, limitMs = 120_000): Promise<void> {
    return this.clock.until(condition, limitMs)
  }

  pass(ms: number): Promise<void> {
    return this.clock.advanceAsync(ms)
  }
}

/** A client process with its own clock rate. While it is paused, its timers do not fire and it receives no responses. */
export class Process implements EmbeddedReplica {
  readonly log: OneLog
  readonly clock: Clock
  readonly random: Random
  readonly leases: CoordinationEnvironment['leases'] = new Set()
  isClosing = false
  readonly watches: WatchHub
  /** The process's store. Watches have the same latency as calls, and deliver nothing while the process is paused or partitioned. */
  readonly store: KeyValueStore
  /** The number of range reads that this process has made. */
  ranges = 0
  /** Whether this process is partitioned from the cluster. */
  cutOff = false
  #paused: (() => void)[] | null = null

  constructor(log: OneLog, rate = 1) {
    this.log = log
    const base = log.clock
    this.clock = {
      now: () => base.now() * rate,
      setTimer: (delayMs: number, callback: () => void): Timer => {
        let cancelled = false
        const timer = base.setTimer(delayMs / rate, () => this.#whenRunning(() => !cancelled && callback()))
        return {
          cancel: () => {
            cancelled = true
            timer.cancel()
          },
        }
      },
      defer: (callback) => base.defer(() => this.#whenRunning(callback)),
    }
    this.random = log.random.fork()
    this.watches = log.machine.watches
    const store = new EmbeddedStore(this, { clock: this.clock, random: this.random })
    this.store = Object.assign(store, { watch: this.#watch.bind(this) })
  }

  get isPaused(): boolean {
    return this.#paused !== null
  }

  pause(): void {
    this.#paused ??= []
  }

  /** Ends the pause, and runs the timers and responses that it delayed. */
  resume(): void {
    const waiting = this.#paused ?? []
    this.#paused = null
    for (const callback of waiting) callback()
  }

  propose(command: Uint8Array): Promise<{ readonly result: CommandResult }> {
    return this.#call(() => ({ result: this.log.apply(command) }))
  }

  readWithAge(query: KvQuery): Promise<{ readonly answer: KvAnswer; readonly ageMs: number }> {
    if (query.type === 'range') this.ranges += 1
    return this.#call(() => ({ answer: this.log.machine.query(query), ageMs: 0 }))
  }

  async *#watch(selection: Selection, options: WatchOptions = {}): AsyncGenerator<WatchEvent, void, undefined> {
    const { signal, only, fromRevision = 0 } = options
    let wake = (): void => undefined
    const filters = { previous: false, noPut: only === 'deletes', noDelete: only === 'puts' }
    const watcher = this.log.machine.watches.open({ ...toKeyRange(selection), startRevision: fromRevision, ...filters }, () => wake())
    signal?.addEventListener('abort', () => wake())
    try {
      while (signal?.aborted !== true) {
        const delivery = watcher.pull(1000)
        if (delivery === null) {
          await new Promise<void>((resolve) => {
            wake = resolve
          })
          do await this.#travel()
          while (this.cutOff || this.log.fault === 'silent')
          await new Promise<void>((resolve) => this.#whenRunning(resolve))
        } else if (delivery.type === 'compacted') throw new BalsaError('COMPACTED', 'injected store failure')
        else {
          for (const { key, record, revision } of delivery.events) {
            if (record === null) yield { type: 'delete', key, previous: null, revision, more: false }
            else yield { type: 'put', key, entry: new KeyValue(key, record.value, record, revision), previous: null, revision, more: false }
          }
        }
      }
    } finally {
      watcher.close()
    }
  }

  /** Simulates a round trip of a few ms each way. */
  async #call<T>(run: () => T): Promise<T> {
    await this.#travel()
    if (this.log.fault === 'refuses' || this.log.fault === 'away') throw new BalsaError('NO_LEADER', 'aborted by the test')
    if (this.log.fault === 'silent' || this.cutOff) await new Promise<void>(() => undefined)
    const answer = run()
    await this.#travel()
    if (this.cutOff) await new Promise<void>(() => undefined)
    await new Promise<void>((resolve) => this.#whenRunning(resolve))
    return answer
  }

  #travel(): Promise<void> {
    return new Promise((resolve) => void this.log.clock.setTimer(1 + this.log.random.next() * 4, resolve))
  }

  #whenRunning(callback: () => void): void {
    if (this.#paused === null) callback()
    else this.#paused.push(callback)
  }
}
