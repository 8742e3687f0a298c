/**
 * Decides the next step of a drain or a rebalance. The host that leads the list of groups records one step at a time, and the groups carry
 * out each move as any other. So a copy goes only once its successor votes, and the next leader continues from the list alone.
 */
import { type GroupList, type HostedMember, hostsOf, isOn, lastOf, type ListCommand, type ListedGroup, resizedIn } from './group-list.js'
import { byFitness, type Candidate, countInZone, type Layout } from './placement.js'
import { MAX_MOVES, type Relocation } from './relocations.js'

export type RelocationStep =
  | { readonly type: 'move'; readonly id: number; readonly name: string; readonly from: HostedMember; readonly to: string }
  | Extract<ListCommand, { readonly type: 'fail' | 'limitRelocation' | 'endRelocation' }>
  | 'wait'

interface Facts {
  readonly list: GroupList
  /** The hosts that have joined, and are neither drained nor being removed. */
  readonly candidates: readonly Candidate[]
  readonly isUp: (host: string) => boolean
  /** The groups that were found not to serve, although their hosts are up. A move of one would never end. */
  readonly unserved: ReadonlySet<string>
}

const MAX_NAMED = 3

/** Lists a few names of groups, for a message. */
export function someNames(names: readonly string[]): string {
  const named = names.slice(0, MAX_NAMED).map((name) => JSON.stringify(name))
  return `${named.join(', ')}${names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : ''}`
}

export function nextRelocationStep(relocation: Relocation, facts: Facts): RelocationStep {
  const cancellation = findCancellation(relocation, facts)
  if (cancellation !== undefined) return cancellation
  if (facts.list.inFlight(relocation).length >= MAX_MOVES) return 'wait'
  return relocation.drains === null ? nextOfRebalance(relocation, facts) : nextOfDrain(relocation, relocation.drains, facts)
}

/** Gives up a new member that would hold up the relocation: one on a host that is down, or one that a resize adds to the drained host. */
function findCancellation({ drains, moves }: Relocation, { list, isUp }: Facts): RelocationStep | undefined {
  for (const { name, votes, joining = [], failures = [] } of list.groups.values()) {
    for (const succession of votes) {
      const { id, host } = lastOf(succession)
      const cancel = (message: string): RelocationStep => ({ type: 'fail', name, failure: { id, host, code: 'UNAVAILABLE', message } })
      if (host === drains && joining.includes(id)) return cancel(`${host} is being drained`)
      if (succession.length === 1 || host === drains || isUp(host) || failures.some((failure) => failure.id === id)) continue
      const isOwn = succession.slice(1).some((member) => moves.some((move) => move.id === member.id))
      if (isOwn || succession.some((member) => member.host === drains)) return cancel(`${host} cannot be reached`)
    }
  }
  return undefined
}

/** Without a majority, a move would only take the place of one that can end. */
function hasMajorityUp({ votes }: ListedGroup, { isUp }: Facts): boolean {
  return 2 * votes.filter((succession) => succession.some(({ host }) => isUp(host))).length > votes.length
}

function targetsFor(group: ListedGroup, { list, candidates }: Facts): Candidate[] {
  return candidates.filter(({ host }) => !isOn(group, host) && list.refusalToPlace(group.name, host) === null)
}

function nextOfDrain(relocation: Relocation, drained: string, facts: Facts): RelocationStep {
  const { id, failures } = relocation
  const left = [...facts.list.groups.values()].filter((group) => isOn(group, drained))
  const layout = facts.list.layout()
  const hasFailed = ({ host }: Candidate): number => Number(failures.some((failure) => failure.host === host))
  const stuck: string[] = []
  for (const group of left) {
    const { name } = group
    const from = group.votes.map(lastOf).find(({ host }) => host === drained)
    if (from === undefined || resizedIn(group).includes(from.id) || facts.unserved.has(name)) continue
    const targets = targetsFor(group, facts).filter(({ host }) => !failures.some((each) => each.name === name && each.host === host))
    if (targets.length === 0) stuck.push(name)
    const others = hostsOf(group).filter((host) => host !== drained)
    const inZone = ({ host }: Candidate): number => countInZone(layout, host, others)
    const [to] = targets
      .filter(({ isUp }) => isUp)
      .sort((a, b) => inZone(a) - inZone(b) || hasFailed(a) - hasFailed(b) || byFitness(layout, others)(a, b))
    if (to !== undefined && hasMajorityUp(group, facts)) return { type: 'move', id, name, from, to: to.host }
  }
  const unserved = left.flatMap(({ name }) => (facts.unserved.has(name) ? name : []))
  if (stuck.length + unserved.length < left.length || facts.list.inFlight(relocation).length > 0) return 'wait'
  if (unserved.length > 0) return { type: 'endRelocation', id, problem: `it keeps ${someNames(unserved)}, which no member serves` }
  const failure = failures.findLast(({ name }) => stuck.includes(name))
  const reason = failure === undefined ? '' : `: ${describeFailure(failure)}`
  return { type: 'endRelocation', id, problem: stuck.length === 0 ? null : `no other host can take ${someNames(stuck)}${reason}` }
}

const describeFailure = ({ name, host, message }: Relocation['failures'][number]): string =>
  `${JSON.stringify(name)} has failed on ${host}: ${message}`

/** What a move improves: how many fewer of the group's hosts share the member's zone, and how many more groups its present host has. */
interface Gain {
  readonly inZone: number
  readonly load: number
}

const exceeds = (a: Gain, b: Gain): boolean => (a.inZone - b.inZone || a.load - b.load) > 0

function gainOf(layout: Layout, group: ListedGroup, from: string, to: string): Gain {
  const others = hostsOf(group).filter((host) => host !== from)
  return { inZone: countInZone(layout, from, others) - countInZone(layout, to, others), load: layout.loadOf(from) - layout.loadOf(to) }
}

type Move = Pick<Extract<RelocationStep, { readonly type: 'move' }>, 'name' | 'from' | 'to'>

/** Returns a function that finds the move with the highest gain among some groups, if any move has a gain. */
function moveFinder({ failures }: Relocation, { list, candidates }: Facts): (groups: readonly ListedGroup[]) => Move | undefined {
  const layout = list.layout()
  const up = candidates.flatMap(({ host, isUp }) => (isUp ? host : []))
  const usable = up.filter((host) => failures.every((failure) => failure.host !== host))
  const withRoom = usable.filter((host) => list.refusalToPlace(null, host) === null)
  return (groups) => {
    // A difference of one group would only change sides.
    let best: { readonly gain: Gain; readonly move?: Move } = { gain: { inZone: 0, load: 1 } }
    for (const group of groups) {
      const isChanging = group.votes.some(({ length }) => length > 1) || resizedIn(group).length > 0
      if (isChanging) continue
      for (const from of group.votes.flat().filter(({ host }) => up.includes(host))) {
        for (const to of withRoom.filter((host) => !isOn(group, host))) {
          const gain = gainOf(layout, group, from.host, to)
          if (exceeds(gain, best.gain)) best = { gain, move: { name: group.name, from, to } }
        }
      }
    }
    return best.move
  }
}

/** Each move spreads a group over more zones, or else evens out the loads. So the moves come to an end. */
function nextOfRebalance(relocation: Relocation, facts: Facts): RelocationStep {
  const { list } = facts
  const { id, hosts, failures, lastGroups } = relocation
  const findMove = moveFinder(relocation, facts)
  const isSkipped = (group: ListedGroup): boolean => facts.unserved.has(group.name) || !hasMajorityUp(group, facts)
  const groups = lastGroups?.flatMap((name) => list.groups.get(name) ?? []) ?? [...list.groups.values()]
  const move = findMove(groups.filter((group) => !isSkipped(group)))
  if (move !== undefined) return { type: 'move', id, ...move }
  const awaitsHost = facts.candidates.some(({ host, isUp }) => !isUp && hosts.includes(host))
  if (awaitsHost) return 'wait'
  const moving = [...new Set(list.inFlight(relocation).map(({ name }) => name))]
  if (moving.length > 0) return moving.length === lastGroups?.length ? 'wait' : { type: 'limitRelocation', id, lastGroups: moving }
  const unmoved = [...list.groups.values()].flatMap((group) => (isSkipped(group) && findMove([group]) !== undefined ? group.name : []))
  const problems = failures.slice(-1).map((failure) => `it has left out a host, because ${describeFailure(failure)}`)
  if (unmoved.length > 0) problems.push(`it has not moved ${someNames(unmoved)}, which no member serves`)
  return { type: 'endRelocation', id, problem: problems.length === 0 ? null : problems.join('; ') }
}
