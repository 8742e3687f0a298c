/**
 * Keeps a command out of the log until a version mark before it has raised the group to the version that it needs. A mark is proposed only
 * after every member has declared that version. Safety does not rest on their answers: a member that is rolled back stops at the mark.
 */
import { BalsaError, messageOf } from '@balsa/util/internal'
import { describeId } from '../../base/member-names.js'
import { type MemberId, plainBytes } from '../../base/types.js'
import type { Clock, Timer } from '../../ports/clock.js'
import type { StateMachine } from '../../ports/state-machine.js'
import type { CallOptions, ProposeOptions } from '../calls/calls.js'
import type { LeaderWait } from '../calls/leader-wait.js'
import { isLeaderChange } from '../calls/retry.js'
import type { Waits } from '../calls/waits.js'
import type { Driver } from '../driver.js'
import type { ResolvedReplicaOptions } from '../options.js'
import { possibleMembers } from '../peers/peer-versions.js'
import { type MachineVersion, versionMark } from './machine-version.js'

/** Peer call without arguments. Returns the member's `machineVersion` in decimal. */
const VERSION = 'balsa.machine.version'
/** In election timeouts: the limit of each step, the pause between a leader's attempts, and a command's wait for a silent member. */
const PATIENCE = 2

export type GatedDriver = Pick<Driver, 'core' | 'calls' | 'applyLoop' | 'running' | 'role' | 'schedule'>

interface Parts {
  readonly clock: Clock
  readonly driver: GatedDriver
  readonly waits: Waits
  readonly leader: LeaderWait
  readonly options: ResolvedReplicaOptions
  readonly program: Pick<StateMachine, 'commandVersion'>
  readonly readIndex: (options: CallOptions) => Promise<unknown>
  readonly submit: (command: Uint8Array, options: ProposeOptions) => Promise<unknown>
}

/** What a member has answered. The version is null if it has not. */
interface Declared {
  readonly id: MemberId
  readonly version: number | null
}

/** Returns the version that a program of version `own` gives to its command. Throws INVALID. */
export function versionNeededBy(command: Uint8Array, program: Pick<StateMachine, 'commandVersion'>, own: number): number {
  let needed: number
  try {
    needed = program.commandVersion?.(plainBytes(command)) ?? own
  } catch (cause) {
    throw new BalsaError('INVALID', `commandVersion has refused the command: ${messageOf(cause)}`, { cause })
  }
  if (Number.isInteger(needed) && needed >= 1 && needed <= own) return needed
  throw new BalsaError(
    'INVALID',
    `commandVersion must return a whole number from 1 to machineVersion, which is ${own}, not ${String(needed)}`,
  )
}

export class VersionGate {
  readonly #parts: Parts
  readonly #version: MachineVersion
  readonly #patienceMs: number
  /** The attempt that is under way, which all waiting commands share. */
  #raising: Promise<readonly Declared[]> | null = null
  #timer: Timer | undefined

  constructor(parts: Parts) {
    const { driver, options } = parts
    this.#parts = parts
    this.#version = driver.applyLoop.version
    this.#patienceMs = PATIENCE * options.core.electionTimeoutMs
    driver.calls.handle(VERSION, () => new TextEncoder().encode(String(this.#version.own)))
  }

  /** As leader, raises the version without waiting for a command, which may come only when a member is down. Ends once it is raised. */
  start(): void {
    const { clock, driver } = this.#parts
    if (this.#version.required >= this.#version.own || driver.core.isWitness || !driver.running) return
    this.#timer = clock.setTimer(this.#patienceMs, () => {
      if (driver.role === 'leader' && this.#version.required < this.#version.own) this.#raise().catch(() => undefined)
      this.start()
    })
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /**
   * Returns null if the command may enter the log now. Otherwise the promise resolves when it may.
   * Refused: FEATURE_UNAVAILABLE, INVALID, and the refusals of `propose`.
   */
  admit(command: Uint8Array, options: CallOptions): Promise<void> | null {
    return this.#admit(command, undefined, options)
  }

  /** Like `admit`, for a command of a program that may be newer than this member's, and has `stated` which version the command needs. */
  admitFor(command: Uint8Array, stated: number | undefined, options: CallOptions): Promise<void> | null {
    const { own } = this.#version
    const { core } = this.#parts.driver
    if (stated !== undefined && stated > own) return Promise.reject(this.#refusal(stated, [{ id: core.id, version: own }]))
    return this.#admit(command, stated, options)
  }

  #admit(command: Uint8Array, stated: number | undefined, options: CallOptions): Promise<void> | null {
    const { program, driver } = this.#parts
    const { own, required } = this.#version
    let needed: number
    try {
      needed = stated !== undefined && !program.commandVersion ? stated : Math.max(stated ?? 1, versionNeededBy(command, program, own))
    } catch (error) {
      if (error instanceof BalsaError) return Promise.reject(error)
      throw error
    }
    // A witness applies no marks, and takes no commands.
    return needed <= required || driver.core.isWitness ? null : this.#untilRaised(needed, options)
  }

  /** Appends a mark that leaves the version as it is. */
  async mark(): Promise<void> {
    await this.#parts.submit(versionMark(this.#version.required), { forward: false, timeoutMs: this.#patienceMs })
  }

  #untilRaised(needed: number, options: CallOptions): Promise<void> {
    const { clock, driver, waits } = this.#parts
    const endMs = clock.now() + this.#patienceMs
    const isRaised = (): boolean => this.#version.required >= needed
    let lacking: readonly Declared[] = []
    const attempt = async (limited: CallOptions): Promise<void> => {
      let hasEnded = false
      const raising = this.#raise().finally(() => {
        hasEnded = true
        driver.schedule()
      })
      raising.catch(() => undefined)
      await waits.until(() => hasEnded || isRaised(), limited)
      if (isRaised()) return
      lacking = (await raising).filter(({ version }) => (version ?? 0) < needed)
      throw this.#refusal(needed, lacking)
    }
    // Members that start together need a moment to connect.
    const maySoonAnswer = (): boolean => lacking.every(({ version }) => version === null) && clock.now() < endMs
    const shouldRetry = (error: BalsaError): boolean =>
      error.code === 'FEATURE_UNAVAILABLE' ? maySoonAnswer() : this.#parts.options.exactlyOnce && isLeaderChange(error)
    return this.#parts.leader.retry(options, attempt, shouldRetry)
  }

  #raise(): Promise<readonly Declared[]> {
    this.#raising ??= this.#tryToRaise().finally(() => (this.#raising = null))
    return this.#raising
  }

  /** Raises the group to the highest version that all members have, and returns their answers. */
  async #tryToRaise(): Promise<readonly Declared[]> {
    const { readIndex, submit } = this.#parts
    const timeoutMs = this.#patienceMs
    try {
      // The group may have the version already, and then no member needs to answer.
      await readIndex({ timeoutMs })
      if (this.#version.required >= this.#version.own) return []
      const answers = await this.#survey()
      const version = Math.min(this.#version.own, lowest(answers))
      if (version > this.#version.required) await submit(versionMark(version), { forward: true, timeoutMs })
      return answers
    } catch (cause) {
      if (!(cause instanceof BalsaError && (cause.family === 'unknown' || ['DEADLINE', 'NOT_LEADER'].includes(cause.code)))) throw cause
      // The waiting commands have not been sent, whatever has become of the mark.
      throw new BalsaError('NO_LEADER', `cannot raise the group's machineVersion: ${cause.message}`, { cause })
    }
  }

  #survey(): Promise<Declared[]> {
    const { calls, core } = this.#parts.driver
    const ask = (id: MemberId): Promise<Declared> =>
      calls.call(id, VERSION, new Uint8Array(), { timeoutMs: this.#patienceMs }).then(
        (response) => ({ id, version: Number(new TextDecoder().decode(response)) }),
        () => ({ id, version: this.#recordedVersion(id) }),
      )
    return Promise.all(possibleMembers(core).map(ask))
  }

  #recordedVersion(id: MemberId): number | null {
    const { driver, options } = this.#parts
    const member = driver.core.configuration.members.find((each) => each.id === id)
    const version = member && options.declaredVersionOf?.(member)
    // A lower version may be outdated, so the member is still awaited.
    return version !== undefined && version >= this.#version.own ? version : null
  }

  #refusal(needed: number, lacking: readonly Declared[]): BalsaError {
    const { members } = this.#parts.driver.core.configuration
    const reasons = lacking.map(({ id, version }) => `member ${describeId(members, id)} ${describeVersion(version)}`)
    return new BalsaError('FEATURE_UNAVAILABLE', `the command needs machineVersion ${needed}, but ${reasons.join(', and ')}`, {
      hint: 'Finish the deploy on every member, or remove a member that is lost. commandVersion lets older commands through meanwhile.',
    })
  }
}

const lowest = (answers: readonly Declared[]): number => Math.min(...answers.map(({ version }) => version ?? 0))

const describeVersion = (version: number | null): string => (version === null ? 'does not respond' : `has ${version}`)
