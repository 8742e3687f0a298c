import type { Configuration, MemberId } from '@balsa/raft'
import type { SimMember } from '../world/sim-member.js'
import type { World } from '../world/world.js'

/**
 * Decides which members may be lost permanently and which configurations may be requested, so that the cluster can always recover. In every
 * configuration that could still take effect, the remaining voters must be able to elect a leader and must hold all committed data.
 */
export class Survival {
  readonly #world: World
  /** Returns the latest committed configuration, and all later ones in any log. */
  readonly #possible: () => readonly Configuration[]
  /** Configurations that were requested, and may not be in any log yet. */
  readonly planned = new Set<Configuration>()
  /** Whether a fault has used up all redundancy, so that this run allows no more corruption or permanent loss. */
  isExhausted = false

  constructor(world: World, possible: () => readonly Configuration[]) {
    this.#world = world
    this.#possible = possible
  }

  /** Whether this member may be corrupted or lost permanently. */
  mayLose(victim: SimMember): boolean {
    return victim.lost ? !this.isExhausted : this.mayDoWithout([victim])
  }

  /** Whether the cluster can work without these members, and without those that are already lost. */
  mayDoWithout(victims: readonly SimMember[]): boolean {
    if (this.isExhausted) return false
    const isLost = (id: MemberId): boolean => victims.some((victim) => victim.id === id) || this.#isLost(id)
    return [...this.#possible(), ...this.planned].every((configuration) => survives(configuration, isLost))
  }

  /** Whether a cluster with this configuration could recover, given the members that are already lost. */
  allows(configuration: Configuration): boolean {
    return survives(configuration, (id) => this.#isLost(id))
  }

  #isLost(id: MemberId): boolean {
    return this.#world.find(id)?.lost ?? false
  }
}

function survives(configuration: Configuration, isLost: (id: MemberId) => boolean): boolean {
  const isWitness = (id: MemberId): boolean => configuration.witnesses.includes(id)
  return voterSets(configuration).every((voters) => setSurvives(voters, isLost, isWitness))
}

/** Returns both halves of a joint configuration, and every voter set that promoting the joining members could produce. */
function voterSets({ voters, votersOutgoing, joining }: Configuration): (readonly MemberId[])[] {
  let sets: (readonly MemberId[])[] = [voters]
  for (const { id, replaces } of joining) sets = [...sets, ...sets.map((set) => [...set.filter((other) => other !== replaces), id])]
  return votersOutgoing.length === 0 ? sets : [...sets, votersOutgoing]
}

function setSurvives(voters: readonly MemberId[], isLost: (id: MemberId) => boolean, isWitness: (id: MemberId) => boolean): boolean {
  const lost = voters.filter(isLost)
  if (voters.length > 0 && lost.length * 2 >= voters.length) return false
  const lostData = lost.filter((id) => !isWitness(id)).length
  const data = voters.filter((id) => !isWitness(id)).length
  // The remaining data members must form a majority. A witness may hold an entry whose data is lost, and rejects candidates that lack it.
  return data === voters.length || lostData === 0 || (data - lostData) * 2 > voters.length
}
