/** Runs the state machines of a `testCluster` on real files. Each start gets a new directory, with what the last crash has left. */
import { rmSync } from 'node:fs'
import type { AppliedCommand, AppliedVersion, DiskState, DiskStateMachine, LogIndex } from '@balsa/raft'
import { BalsaError } from '@balsa/raft'
import { checkDiskState, chunksOf, isDiskStateMachine, streamOf } from '@balsa/raft/internal'
import type { Life, MachineHost, Settle, StartedMachine } from '@balsa/sim/internal'
import { type DirectoryImage, imageOf, NO_FILES, TemporaryDirectories } from './directory-image.js'
import { RealCalls } from './real-calls.js'

type Open = (directory: string, member: number) => DiskStateMachine | Promise<DiskStateMachine>

/** A machine as the simulation calls it. A crashed member's calls never reach it. */
class AwaitedMachine implements DiskStateMachine {
  readonly durable: DiskState
  readonly machineVersion: number
  readonly applyVersion?: (change: AppliedVersion) => Promise<void>
  readonly stateFingerprint?: () => Promise<string>
  readonly #own: DiskStateMachine
  readonly #life: Life
  readonly #calls: RealCalls
  readonly #snapshots = new Set<AsyncIterator<Uint8Array>>()
  readonly #pending = new Set<Promise<unknown>>()

  constructor(own: DiskStateMachine, life: Life, calls: RealCalls, onFlushed: () => void) {
    this.#own = own
    this.#life = life
    this.#calls = calls
    this.machineVersion = own.machineVersion ?? 1
    const applyVersion = own.applyVersion?.bind(own)
    if (applyVersion !== undefined) this.applyVersion = (change) => this.#call('applyVersion', () => applyVersion(change))
    const fingerprint = own.stateFingerprint?.bind(own)
    if (fingerprint !== undefined) this.stateFingerprint = () => this.#call('stateFingerprint', fingerprint)
    this.durable = { appliedIndex: own.durable.appliedIndex, flush: () => this.#call('flush', () => own.durable.flush()).then(onFlushed) }
  }

  #call<Value>(name: string, call: () => Value | Promise<Value>): Promise<Value> {
    if (!this.#life.alive) return new Promise(() => undefined)
    const pending = this.#calls.run(this.#life, name, call).finally(() => this.#pending.delete(pending))
    this.#pending.add(pending)
    return pending
  }

  apply(batch: readonly AppliedCommand[]): Promise<readonly unknown[]> {
    return this.#call('apply', () => this.#own.apply(batch, () => false))
  }

  query(query: unknown): unknown {
    return this.#own.query(query)
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    if (!this.#life.alive) return
    const chunks = this.#own.snapshot()[Symbol.asyncIterator]()
    const read = () => this.#call('snapshot', () => chunks.next())
    this.#snapshots.add(chunks)
    try {
      for (let next = await read(); next.done !== true; next = await read()) yield next.value
    } finally {
      await this.#call('snapshot', () => chunks.return?.())
      this.#snapshots.delete(chunks)
    }
  }

  async restore(chunks: AsyncIterable<Uint8Array>, index: LogIndex): Promise<void> {
    // Read them first, because the simulated disk needs virtual time, which stands still during the call.
    const all = await chunksOf(chunks)
    await this.#call('restore', () => this.#own.restore(streamOf(all), index))
  }

  commandVersion(command: Uint8Array): number | undefined {
    return this.#own.commandVersion?.(command)
  }

  wantsSnapshot(): boolean {
    return this.#life.alive && (this.#own.wantsSnapshot?.() ?? false)
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#pending)
    for (const chunks of this.#snapshots) await chunks.return?.()
    await this.#own.durable.close?.()
  }
}

export class MemberFiles implements MachineHost {
  readonly settle: Settle
  readonly #open: Open
  readonly #calls: RealCalls
  readonly #directories = new TemporaryDirectories()
  /** What each member finds at its next start. */
  readonly #images = new Map<number, DirectoryImage>()

  constructor(open: Open, calls: RealCalls = new RealCalls()) {
    if (typeof open !== 'function')
      throw new BalsaError('INVALID', 'testCluster: open is a function: open: (directory) => new Machine(directory)')
    this.#open = open
    this.#calls = calls
    this.settle = calls.settle
  }

  async start(life: Life): Promise<StartedMachine> {
    const { id, random } = life.member
    let flushed = this.#images.get(id) ?? NO_FILES
    const directory = this.#directories.create(flushed)
    const own = await this.#calls.run(life, 'open', () => this.#open(directory, id))
    if (typeof own?.apply !== 'function' || !isDiskStateMachine(own))
      throw new BalsaError('CONFIG', 'testCluster: open must return a DiskStateMachine', {
        hint: 'Pass any other state machine as machine.',
      })
    checkDiskState(own)
    const machine = new AwaitedMachine(own, life, this.#calls, () => (flushed = imageOf(directory)))
    const end = (): Promise<void> => {
      // Copy before closing, which a killed process never does. A power cut may also lose all since the last flush.
      this.#images.set(id, random.bool() ? imageOf(directory) : flushed)
      return this.#calls.run(life, 'close', () => machine.close()).then(() => rmSync(directory, { recursive: true }))
    }
    return { own, machine, end }
  }

  async close(): Promise<void> {
    await this.#calls.idle()
    this.#directories.removeAll()
  }
}
