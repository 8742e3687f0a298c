import { BalsaError } from '@balsa/util/internal'
import type { Clock, Random } from '../../ports/clock.js'
import type { StateMachine } from '../../ports/state-machine.js'
import { copyOfCommand } from '../command-copies.js'
import type { Driver } from '../driver.js'
import type { ResolvedReplicaOptions } from '../options.js'
import { LostResults } from '../sessions/lost-results.js'
import { decodeSessionCommand, EXACTLY_ONCE_TAG, hasTag } from '../sessions/session-format.js'
import { SessionMachine } from '../sessions/session-machine.js'
import { SessionProposer } from '../sessions/session-proposer.js'
import type { SessionOutcome } from '../sessions/session-table.js'
import { type GatedDriver, VersionGate } from '../versions/version-gate.js'
import { type CallOptions, isBytes, type ProposeOptions } from './calls.js'
import { LeaderWait } from './leader-wait.js'
import { PendingBytes } from './pending-bytes.js'
import type { Proposed, Started } from './proposals.js'
import type { Waits } from './waits.js'

export const RELAY: unique symbol = Symbol('relay')

/** A command of another process, which retries it by itself. */
export interface RelayedCommand {
  readonly bytes: Uint8Array
  /** Whether `bytes` begin with the header of that process's session. */
  readonly hasSession: boolean
  /** The version that the command needs, by the program of that process, if it knows. */
  readonly machineVersion: number | undefined
}

interface Parts {
  readonly clock: Clock
  readonly random: Random
  readonly machine: StateMachine
  /** The application's own state machine, which `machine` may wrap. */
  readonly program: Pick<StateMachine, 'commandVersion'>
  readonly readIndex: (options: CallOptions) => Promise<unknown>
  readonly driver: Pick<Driver, 'core' | 'peers' | 'propose' | 'append' | 'stoppedError'> & GatedDriver
  readonly waits: Waits
  readonly options: ResolvedReplicaOptions
  readonly recovery: { readonly isComplete: boolean; readonly complete: () => void }
  /** False as soon as the replica begins to close. */
  readonly isRunning: () => boolean
}

/** Rejects a command that starts with the `exactlyOnce` tag, which would be mistaken for a session header. Otherwise returns null. */
function reservedPrefix(command: Uint8Array): Promise<never> | null {
  if (!isBytes(command) || !hasTag(command, EXACTLY_ONCE_TAG)) return null
  return Promise.reject(new BalsaError('INVALID', 'the command starts with the nine bytes that are reserved for exactlyOnce'))
}

/** Takes the application's commands to the log: directly, through the leader, or through a session. */
export class Commands<Result> {
  readonly gate: VersionGate
  readonly pendingBytes: PendingBytes
  readonly #parts: Parts
  /** Retries commands for `exactlyOnce`. Null if that option is off. */
  readonly #session: SessionProposer<Result> | null = null
  readonly #lostResults: LostResults<Result> | null = null

  constructor(parts: Parts) {
    const { machine, driver, waits, options } = parts
    this.#parts = parts
    const hasQuorum = (): boolean => driver.running && driver.core.leaderId !== null && !driver.peers.hasLostQuorum
    this.pendingBytes = new PendingBytes(options.core.maxUncommittedBytes, hasQuorum)
    const leader = new LeaderWait(parts.clock, waits)
    this.gate = new VersionGate({ ...parts, leader, submit: (command, call) => this.#submit(command, call) })
    if (!(machine instanceof SessionMachine)) return
    this.#lostResults = new LostResults<Result>(driver, waits, machine as SessionMachine<Result, unknown, unknown>)
    this.#session = new SessionProposer<Result>({
      ...parts,
      leader,
      pendingBytes: this.pendingBytes,
      tag: EXACTLY_ONCE_TAG,
      maxPending: options.limits.maxPendingProposals,
      propose: (command, call) => this.#submit<SessionOutcome<Result>>(command, call),
      findResult: this.#lostResults.find,
    })
  }

  propose(command: Uint8Array, options: ProposeOptions): Promise<Proposed<Result>> {
    const refusal = this.#refusal(command)
    if (refusal !== null) return Promise.reject(refusal)
    const admitted = isBytes(command) ? this.gate.admit(command, options) : null
    if (admitted === null) return this.#propose(command, options)
    const copy = copyOfCommand(command)
    const endMs = this.#parts.clock.now() + (options?.timeoutMs ?? Infinity)
    const propose = () => this.#propose(copy, { ...options, untilMs: Math.min(options?.untilMs ?? Infinity, endMs) })
    return this.pendingBytes.during(copy.length, admitted).then(propose)
  }

  #propose(command: Uint8Array, options: ProposeOptions): Promise<Proposed<Result>> {
    if (this.#session === null || !isBytes(command))
      return reservedPrefix(command) ?? this.#counted(command, this.#submit(this.#own(command), options))
    const forward = !this.#parts.driver.core.isWitness && (options?.forward ?? this.#parts.options.forwarding)
    return this.#session.propose(command, { ...options, forward })
  }

  async relay({ bytes, hasSession, machineVersion }: RelayedCommand, options: CallOptions): Promise<SessionOutcome<Result>> {
    if (hasSession !== (this.#lostResults !== null))
      throw new BalsaError('UNSUPPORTED', 'the hosts differ in their option exactlyOnce', { hint: 'Enable it on all of them.' })
    const header = hasSession ? decodeSessionCommand(EXACTLY_ONCE_TAG, bytes) : null
    const refusal = this.#refusal(bytes)
    if (refusal !== null) throw refusal
    const waiting =
      (header === null ? reservedPrefix(bytes) : null) ?? this.gate.admitFor(header?.command ?? bytes, machineVersion, options)
    if (waiting !== null) await waiting
    const forwarded = { ...options, forward: true }
    if (header === null) return this.#submit<Result>(this.#own(bytes), forwarded)
    const { result: outcome } = await this.#submit<SessionOutcome<Result>>(this.#own(bytes), forwarded)
    if (outcome === 'forgotten' || 'result' in outcome) return outcome
    return this.#lostResults?.find(header.session, header.sequence, outcome) ?? outcome
  }

  start(command: Uint8Array): Promise<Started> {
    const refusal = this.#refusal(command)
    if (refusal !== null) return Promise.reject(refusal)
    const admitted = isBytes(command) ? this.gate.admit(command, {}) : null
    if (admitted === null) return this.#start(command)
    const copy = copyOfCommand(command)
    return this.pendingBytes.during(copy.length, admitted).then(() => this.#start(copy))
  }

  #start(command: Uint8Array): Promise<Started> {
    const { driver, isRunning } = this.#parts
    if (!isRunning()) return Promise.reject(driver.stoppedError())
    return reservedPrefix(command) ?? this.#counted(command, driver.append(this.#own(command)))
  }

  /** Balsa's own commands are never refused: their callers limit what they keep, and the replica makes no copy. */
  #refusal(command: Uint8Array): BalsaError | null {
    return this.#parts.options.copiesCommands && isBytes(command) ? this.pendingBytes.refusal(command.length) : null
  }

  /** Without a leader, the copy of a command is kept until the core refuses it. With one, the leader's own limit applies. */
  #counted<Value>(command: Uint8Array, call: Promise<Value>): Promise<Value> {
    const { driver, options } = this.#parts
    const isCounted = driver.core.leaderId === null && options.copiesCommands && isBytes(command)
    return isCounted ? this.pendingBytes.during(command.length, call) : call
  }

  /** Returns the bytes that enter the log for a command. */
  #own(command: Uint8Array): Uint8Array {
    return this.#parts.options.copiesCommands ? copyOfCommand(command) : command
  }

  #submit<Value>(command: Uint8Array, options: ProposeOptions): Promise<Proposed<Value>> {
    const { driver, recovery, isRunning } = this.#parts
    if (!isRunning()) return Promise.reject(driver.stoppedError())
    const proposed = driver.propose(command, options, options?.forward ?? this.#parts.options.forwarding)
    if (!recovery.isComplete) proposed.then(recovery.complete, () => undefined)
    return proposed as Promise<Proposed<Value>>
  }
}
