/**
 * Chooses the member that gets a host's calls. It asks all members whether they can serve, and takes the first that says so, until a
 * preferred one does. So the calls follow what the members report, and an outage costs one question to each, however many calls wait.
 */
import { BalsaError } from '@balsa/util/internal'
import type { MemberId } from '../../base/types.js'
import { hasRule } from '../../base/version-rules.js'
import type { Timer } from '../../ports/clock.js'
import type { HostedMember } from '../group-list.js'
import type { Outcome, Request } from './call-messages.js'
import type { CallPorts } from './call-ports.js'
import type { Exchange, Target } from './exchange.js'

export interface ChoiceRules {
  /** The request that a member completes once it can serve. */
  probe(): Request
  /** How long a member may take for one request, before the others are asked. */
  readonly patienceMs: number
  isPreferred(target: Target, leads: boolean): boolean
  members(): readonly HostedMember[]
}

interface Caller {
  isWaiting(): boolean
  onChosen(): void
  /** Called when every connected member has said that its program cannot serve this host. */
  onUnsupported(refusal: BalsaError): void
}

const FIRST_PAUSE_MS = 10
const MAX_PAUSE_MS = 250
/** How often the members are asked while one serves that is not preferred. */
const RECONSIDER_MS = 1000
const DOWN_AFTER_MS = 1000

const heldBack = (host: string, version: number): BalsaError =>
  new BalsaError('FEATURE_UNAVAILABLE', `${host} is at cluster version ${version}, which serves no calls of other hosts`, {
    hint: 'Call a host that has a working member of the group, or upgrade every host, without a lower maxClusterVersion.',
  })

export class MemberChoice {
  /** Why the last member that was tried did not serve. */
  lastError: BalsaError | null = null
  readonly #ports: CallPorts
  readonly #exchange: Exchange
  readonly #rules: ChoiceRules
  readonly #caller: Caller
  /** The members that have not answered their probes. */
  readonly #asked = new Set<MemberId>()
  /** The members that have answered their last probes with UNSUPPORTED, and their reasons. */
  readonly #unsupported = new Map<MemberId, BalsaError>()
  #chosen: Target | null = null
  #askedMs = -Infinity
  /** When the search began that has not found a member yet. */
  #searchedSinceMs = Infinity
  #timer: Timer | null = null

  constructor(ports: CallPorts, exchange: Exchange, rules: ChoiceRules, caller: Caller) {
    this.#ports = ports
    this.#exchange = exchange
    this.#rules = rules
    this.#caller = caller
  }

  /** The member that serves, or null. */
  get chosen(): Target | null {
    if (this.#chosen !== null && this.#ports.link.versionOf(this.#chosen.host) === null) this.#chosen = null
    return this.#chosen
  }

  /** Whether a search has lasted too long for a group that serves. */
  get isDown(): boolean {
    return this.#ports.clock.now() > this.#searchedSinceMs + DOWN_AFTER_MS
  }

  /** Asks the members again and again, until one serves or no call waits. */
  search(pauseMs: number = FIRST_PAUSE_MS): void {
    if (this.#timer !== null || this.chosen !== null || !this.#caller.isWaiting()) return
    this.#searchedSinceMs = Math.min(this.#searchedSinceMs, this.#ports.clock.now())
    this.#ask()
    this.#timer = this.#ports.clock.setTimer(pauseMs, () => {
      this.#timer = null
      this.search(Math.min(2 * pauseMs, MAX_PAUSE_MS))
    })
  }

  /** Sends a request to every member once, and returns those whose outcomes match. */
  async survey(request: Request, timeoutMs: number, matches: (outcome: Outcome) => boolean): Promise<MemberId[]> {
    const ask = (target: Target): Promise<MemberId[]> =>
      new Promise((resolve) => {
        const onOutcome = (outcome: Outcome): void => resolve(matches(outcome) ? [target.member] : [])
        this.#exchange.send(target, request, timeoutMs, { onOutcome })
      })
    return (await Promise.all(this.#reachable().map(ask))).flat()
  }

  onServed(target: Target, leads: boolean): void {
    if (!this.#rules.isPreferred(target, leads) && this.#ports.clock.now() >= this.#askedMs + RECONSIDER_MS) this.#ask()
  }

  onFailed(target: Target, error: BalsaError): void {
    this.lastError = error
    if (this.#chosen === target) this.#chosen = null
  }

  close(): void {
    this.#timer?.cancel()
  }

  #ask(): void {
    this.#askedMs = this.#ports.clock.now()
    for (const target of this.#reachable()) if (!this.#asked.has(target.member)) this.#probe(target)
  }

  #reachable(): Target[] {
    const { link, name } = this.#ports
    const members = this.#rules.members()
    return members.flatMap(({ id: member, host: hostName, incarnation }) => {
      const host = link.hostNamed(hostName)
      const version = host === undefined ? null : link.versionOf(host)
      if (host === undefined || version === null || incarnation === 0) return []
      // The rule concerns messages between hosts, and a call to this host's own member sends none.
      if (hostName === name || hasRule(version, 'groupCalls')) return { member, host, hostName }
      if (members.every((other) => other.host !== name)) this.lastError ??= heldBack(hostName, version)
      return []
    })
  }

  #probe(target: Target): void {
    const onOutcome = (outcome: Outcome, leads: boolean): void => {
      this.#asked.delete(target.member)
      if (outcome.type === 'failed') this.#onRefused(target, outcome.error)
      else if (this.chosen === null || this.#rules.isPreferred(target, leads)) this.#choose(target)
    }
    this.#asked.add(target.member)
    this.#unsupported.delete(target.member)
    this.#exchange.send(target, this.#rules.probe(), this.#rules.patienceMs, { onOutcome })
  }

  #onRefused({ member }: Target, error: BalsaError): void {
    this.lastError = error
    if (error.code !== 'UNSUPPORTED') return
    this.#unsupported.set(member, error)
    const reasons = this.#reachable().map((target) => this.#unsupported.get(target.member)?.message)
    if (this.chosen !== null || reasons.includes(undefined)) return
    this.#searchedSinceMs = Infinity
    const message = `no connected member of the group can serve this host: ${[...new Set(reasons)].join('; ')}`
    this.#caller.onUnsupported(new BalsaError('FEATURE_UNAVAILABLE', message, { hint: error.hint }))
  }

  #choose(target: Target): void {
    this.#chosen = target
    this.#searchedSinceMs = Infinity
    this.lastError = null
    this.#caller.onChosen()
  }
}
