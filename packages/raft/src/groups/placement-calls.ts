/** The calls with which the hosts choose where groups live. Like a host's other calls, each records its change, and then waits. */
import { BalsaError } from '@balsa/util/internal'
import { hasRule } from '../base/version-rules.js'
import type { MemberId } from '../base/types.js'
import { drawId } from '../member/draw-id.js'
import {
  type HostedMember,
  hostsOf,
  isOn,
  type ListCommand,
  type ListedGroup,
  type ListResult,
  resizedIn,
  stayingIn,
  tooFewHosts,
  unknownGroup,
} from './group-list.js'
import { candidatesOf, idsOf, isHostUp } from './known-hosts.js'
import { quoted } from './local-groups.js'
import { byFitness, type Candidate, chooseHosts } from './placement.js'
import type { HostPorts, OpenedMember } from './ports.js'
import { type Reconciler, unlessRefused } from './reconciler.js'
import { someNames } from './relocation-plan.js'

/** When a call gives up, on the host's clock. */
export interface Limit {
  readonly untilMs: number
}

interface Waits {
  catchUp(limit: Limit): Promise<void>
  /** Waits until `find` returns a value or throws. */
  until<Value>(find: () => Value | undefined, limit: Limit, late: () => BalsaError): Promise<Value>
  /** Returns the members whose state machines catch up with a leader in this time. */
  servingMembers(group: ListedGroup, timeoutMs: number): Promise<readonly MemberId[]>
  /** Waits until the hosts that can be reached have deleted these members. */
  untilGone(result: ListResult, limit: Limit, late: BalsaError): Promise<void>
}

/** How long a host's first placements wait for the hosts that start with it to declare their zones. */
const DECLARATIONS_MS = 3000
/** How long a resize waits for the members to say that they work. It covers an election. */
const SURVEY_MS = 5000

export const unfinished = (what: string, detail = ''): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', `${what} is recorded, but has not finished yet${detail}`, {
    hint: 'The hosts finish it by themselves once they run and reach each other. list() shows its state on each host.',
  })

export class PlacementCalls<Opened extends OpenedMember> {
  readonly #ports: HostPorts<Opened>
  readonly #reconciler: Reconciler<Opened>
  readonly #waits: Waits
  #declarationsEndMs: number | undefined

  constructor(ports: HostPorts<Opened>, reconciler: Reconciler<Opened>, waits: Waits) {
    this.#ports = ports
    this.#reconciler = reconciler
    this.#waits = waits
  }

  /** Records a new group. The list chooses its hosts, so that each of many concurrent creations sees the earlier ones. */
  async place(name: string, id: number, replicas: number, limit: Limit): Promise<void> {
    await this.#untilDeclared(limit)
    if (!this.#reconciler.mayRecordFacts) {
      const hosts = this.choose(name, replicas, [])
      const members = hosts.map((host) => this.#reconciler.newMember(host))
      await this.#reconciler.record({ type: 'create', name, id, members, hostIds: idsOf(this.#ports, hosts) }, limit)
      return
    }
    const candidates = candidatesOf(this.#ports).map((candidate) => ({ ...candidate, hostIds: idsOf(this.#ports, [candidate.host]) }))
    const memberIds = Array.from({ length: replicas }, () => this.#reconciler.newMember('').id)
    await this.#reconciler.record({ type: 'place', name, id, memberIds, candidates }, limit)
  }

  /** Returns the hosts that a group on `taken` needs to have `replicas` members. Throws NO_SPACE. */
  choose(name: string, replicas: number, taken: readonly string[], excluded: readonly string[] = []): string[] {
    const { list } = this.#ports
    const open = candidatesOf(this.#ports).filter(({ host }) => !excluded.includes(host) && list.refusalToPlace(name, host) === null)
    const chosen = chooseHosts(list.layout(), open, replicas - taken.length, taken)
    if (taken.length + chosen.length < replicas) unlessRefused(tooFewHosts(name, replicas, [...taken, ...chosen]))
    return chosen
  }

  /** Closes a host to new members, and resolves when it has none left. The caller has caught up with the list. */
  async drain(host: string, limit: Limit): Promise<void> {
    const { list, random } = this.#ports
    const what = `the drain of ${host}`
    const request = { id: drawId(random), drains: host, hosts: [] }
    await this.#record('drain', { type: 'beginRelocation', request, hostIds: idsOf(this.#ports, [host]) }, limit)
    const left = (): string[] => [...list.groups.values()].flatMap((group) => (isOn(group, host) ? group.name : []))
    const late = (): BalsaError => unfinished(what, left().length === 0 ? '' : `: it still has ${someNames(left())}`)
    const outcome = (): true | BalsaError | undefined => {
      const drain = list.relocations.of(host)
      if (drain !== undefined && drain.end === undefined) return undefined
      if (left().length === 0) return true
      if (drain === undefined) return new BalsaError('ABORTED', `undrain has ended ${what}`)
      return new BalsaError('ABORTED', `${what} has left groups there: ${drain.end?.problem ?? someNames(left())}`, {
        hint: `Mend the cause, add a host or resize those groups, and drain ${host} again. It takes no new groups until you call undrain.`,
      })
    }
    await this.untilEnded(outcome, limit, late)
    await this.#waits.untilGone({ retired: [...list.retired.values()].filter((member) => member.host === host) }, limit, late())
  }

  /** Lets a host take groups again. Moves that its drain has begun still end. The caller has caught up with the list. */
  async undrain(host: string, limit: Limit): Promise<void> {
    if (this.#ports.list.isDrained(host)) await this.#record('undrain', { type: 'undrain', host }, limit)
  }

  async rebalance(limit: Limit): Promise<void> {
    const { list, random } = this.#ports
    await this.#waits.catchUp(limit)
    await this.#untilDeclared(limit)
    const hosts = candidatesOf(this.#ports).flatMap(({ host, isUp }) => (isUp ? host : []))
    await this.#record('rebalance', { type: 'beginRelocation', request: { id: drawId(random), drains: null, hosts } }, limit)
    const late = (): BalsaError => {
      const rebalance = list.relocations.of(null)
      const moving = rebalance === undefined ? [] : list.inFlight(rebalance).map(({ name }) => name)
      const down = hosts.filter((host) => !isHostUp(this.#ports, host))
      const waiting = down.length === 0 ? '' : `: it waits for ${down.join(', ')}, until a later call leaves out the hosts that are down`
      return unfinished('the rebalance', moving.length === 0 ? waiting : `: it is moving ${someNames(moving)}`)
    }
    const outcome = (): true | BalsaError | undefined => {
      const problem = list.relocations.of(null)?.end?.problem
      if (typeof problem !== 'string') return problem === null || undefined
      return new BalsaError('ABORTED', `the rebalance is incomplete: ${problem}`, { hint: 'Mend the cause, and rebalance again.' })
    }
    await this.untilEnded(outcome, limit, late)
  }

  /** Resolves when the group has this many voters. Repeating the call only waits. The caller has caught up with the list. */
  async resize(group: ListedGroup, replicas: number, limit: Limit): Promise<void> {
    if (!Number.isSafeInteger(replicas) || replicas < 1)
      throw new BalsaError('INVALID', `replicas must be a whole number from 1, not ${replicas}`)
    const { list } = this.#ports
    const { name, id } = group
    const size = stayingIn(group).length
    const occupied = group.votes.flat().flatMap(({ host }) => (hostsOf(group).includes(host) ? [] : host))
    const hosts = replicas > size ? this.choose(name, replicas, hostsOf(group), occupied) : []
    const added = hosts.map((host) => this.#reconciler.newMember(host))
    const removed = replicas < size ? await this.#chooseLeaving(group, size - replicas, limit) : []
    if (replicas !== size)
      await this.#record('resize', { type: 'resize', name, id, size, added, removed, hostIds: idsOf(this.#ports, hosts) }, limit)
    const late = unfinished(`the resize of ${quoted(name)}`)
    const awaited = [...(group.joining ?? []), ...added.map((member) => member.id)]
    const outcome = (): true | BalsaError | undefined => {
      const now = list.groups.get(name)
      if (now === undefined) return unknownGroup(name)
      if (now.id === id && resizedIn(now).length > 0) return undefined
      if (now.id === id && now.votes.length === replicas) return true
      const failure = now.failures?.find((each) => awaited.includes(each.id))
      if (failure === undefined) return new BalsaError('ABORTED', `a later call has replaced the resize of ${quoted(name)}`)
      const message = `${quoted(name)} has ${now.votes.length} members, because it has failed on ${failure.host}: ${failure.message}`
      return new BalsaError('ABORTED', message, {
        cause: new BalsaError(failure.code, failure.message),
        hint: `The log of ${failure.host} has the details. Mend the cause, and resize the group again.`,
      })
    }
    await this.untilEnded(outcome, limit, () => late)
    await this.#waits.untilGone({ retired: group.votes.flat() }, limit, late)
  }

  /** First the members that have yet to join, then those that do not work, those on drained hosts, and those that would be placed last. */
  async #chooseLeaving(group: ListedGroup, count: number, { untilMs }: Limit): Promise<MemberId[]> {
    const { list, clock } = this.#ports
    const serving = await this.#waits.servingMembers(group, Math.max(1, Math.ceil(Math.min(SURVEY_MS, (untilMs - clock.now()) / 2))))
    const isBroken = ({ id }: HostedMember): number => Number(!serving.includes(id))
    const layout = list.layout()
    const asCandidate = ({ host }: HostedMember): Candidate => ({ host, isUp: isHostUp(this.#ports, host) })
    const isJoining = ({ id }: HostedMember): number => Number(group.joining?.includes(id) === true)
    const isDrained = ({ host }: HostedMember): number => Number(list.isDrained(host))
    const left = stayingIn(group).flatMap((succession) => (succession.length === 1 ? succession : []))
    if (left.length < count) throw new BalsaError('MEMBERSHIP_PENDING', `${quoted(group.name)} is being moved`)
    const leaving: HostedMember[] = []
    while (leaving.length < count) {
      const staying = hostsOf(group).filter((host) => leaving.every((member) => member.host !== host))
      left.sort(
        (a, b) =>
          isJoining(a) - isJoining(b) ||
          isBroken(a) - isBroken(b) ||
          isDrained(a) - isDrained(b) ||
          byFitness(layout, staying)(asCandidate(a), asCandidate(b)),
      )
      leaving.push(...left.splice(-1))
    }
    return leaving.map(({ id }) => id)
  }

  async #record(call: string, command: ListCommand, limit: Limit): Promise<void> {
    await this.#untilDeclared(limit)
    if (!this.#reconciler.mayRecordFacts)
      throw new BalsaError('FEATURE_UNAVAILABLE', `${call} needs cluster version 9 on every host`, {
        hint: 'Upgrade and start every host, without a lower maxClusterVersion, or remove a host that is lost. move works meanwhile.',
      })
    await this.#reconciler.record(command, limit)
  }

  async #untilDeclared(limit: Limit): Promise<void> {
    const { clock, list } = this.#ports
    this.#declarationsEndMs ??= clock.now() + DECLARATIONS_MS
    const endMs = Math.min(this.#declarationsEndMs, (clock.now() + limit.untilMs) / 2)
    const isOver = (): true | undefined => {
      const supported = this.#ports.listReplica().supportedClusterVersion()
      if (clock.now() >= endMs || (supported !== null && !hasRule(supported, 'hostFacts'))) return true
      if (candidatesOf(this.#ports).every(({ host }) => list.declarations.has(host))) return true
      return undefined
    }
    this.#reconciler.schedule()
    await this.#waits.until(isOver, limit, () => new BalsaError('DEADLINE', 'the hosts have not declared their zones yet'))
  }

  /** Waits until `outcome` returns true or an error, and a current list confirms it. */
  async untilEnded(outcome: () => true | BalsaError | undefined, limit: Limit, late: () => BalsaError): Promise<void> {
    for (let confirmed: ReturnType<typeof outcome>; confirmed !== true; confirmed = outcome()) {
      if (confirmed !== undefined) throw confirmed
      await this.#waits.until(outcome, limit, late)
      // A list that is being repaired shows an earlier outcome for a while.
      await this.#waits.catchUp(limit).catch(() => Promise.reject(late()))
    }
  }
}
