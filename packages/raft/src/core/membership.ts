import { invariant } from '@balsa/util/internal'
import type { Configuration, LogIndex, MemberId } from '../base/types.js'
import { ZERO_INDEX } from '../base/types.js'

export interface IndexedConfiguration {
  readonly index: LogIndex
  readonly configuration: Configuration
}

/**
 * Tracks the active configuration. A configuration takes effect as soon as its entry is in the log, committed or not, and is rolled back if
 * that entry is truncated (thesis, section 4.1). The log and its snapshot are the only source of truth.
 */
export class Membership {
  /** The configurations, ascending by index. Never empty: the first is the base, from the snapshot or the initial configuration. */
  #stack: IndexedConfiguration[]

  constructor(base: Configuration, baseIndex: LogIndex, later: readonly IndexedConfiguration[]) {
    this.#stack = [{ index: baseIndex, configuration: base }, ...later.filter((entry) => entry.index > baseIndex)]
  }

  get active(): Configuration {
    return this.#newest.configuration
  }

  get activeIndex(): LogIndex {
    return this.#newest.index
  }

  /** The active configuration just after the entry at `index`. */
  at(index: LogIndex): Configuration {
    for (let i = this.#stack.length - 1; i > 0; i--) {
      const candidate = this.#stack[i]
      if (candidate !== undefined && candidate.index <= index) return candidate.configuration
    }
    return this.#base.configuration
  }

  append(index: LogIndex, configuration: Configuration): void {
    invariant(index > this.activeIndex, 'a configuration is appended above the newest one', { index, activeIndex: this.activeIndex })
    this.#stack.push({ index, configuration })
  }

  /** Drops the configurations of the truncated entries, from `index` on. Returns whether the active one changed. */
  truncateFrom(index: LogIndex): boolean {
    const before = this.#stack.length
    invariant(this.#base.index < index || this.#base.index === ZERO_INDEX, 'the base configuration is never truncated', { index })
    this.#stack = this.#stack.filter((entry, position) => position === 0 || entry.index < index)
    return this.#stack.length !== before
  }

  /** Called when a snapshot covers the log up to `index`. The configuration at that index becomes the base. */
  compact(index: LogIndex): void {
    const configuration = this.at(index)
    this.#stack = [{ index, configuration }, ...this.#stack.filter((entry) => entry.index > index)]
  }

  /** Replaces all configurations with that of an installed snapshot. */
  reset(index: LogIndex, configuration: Configuration): void {
    this.#stack = [{ index, configuration }]
  }

  get #newest(): IndexedConfiguration {
    const newest = this.#stack[this.#stack.length - 1]
    invariant(newest !== undefined, 'there is always a base configuration')
    return newest
  }

  get #base(): IndexedConfiguration {
    const base = this.#stack[0]
    invariant(base !== undefined, 'there is always a base configuration')
    return base
  }
}

export const isJoint = (configuration: Configuration): boolean => configuration.votersOutgoing.length > 0

/** The configuration that follows a joint one (paper, section 6). Outgoing voters are removed permanently, unless they are learners. */
export function leaveJoint(configuration: Configuration): Configuration {
  const staying = new Set<MemberId>([...configuration.voters, ...configuration.learners])
  const leaving = configuration.members.map(({ id }) => id).filter((id) => !staying.has(id))
  return {
    ...configuration,
    members: configuration.members.filter((member) => staying.has(member.id)),
    votersOutgoing: [],
    joining: configuration.joining.map(({ id, replaces }) => ({
      id,
      replaces: replaces !== null && staying.has(replaces) ? replaces : null,
    })),
    witnesses: configuration.witnesses.filter((id) => staying.has(id)),
    removed: [...configuration.removed, ...leaving].sort((a, b) => a - b),
  }
}

/** All members that receive the log, in ascending order: old voters, new voters and learners. */
export function replicationTargets(configuration: Configuration): readonly MemberId[] {
  const ids = new Set<MemberId>([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners])
  return [...ids].sort((a, b) => a - b)
}

/**
 * Whether `next` may directly follow `active`. Their quorums must overlap: either at most one voter changes (thesis, section 4.1), or one
 * of them is joint and has the other's voters as one half (paper, section 6). No member may become or stop being a witness.
 */
export function mayFollow(active: Configuration, next: Configuration): boolean {
  const isWitness = new Set(next.witnesses)
  const changesWitness = next.members.some(({ id }) => isMember(active, id) && isWitness.has(id) !== active.witnesses.includes(id))
  if (changesWitness || next.voters.length === 0) return false
  if (isJoint(active)) return !isJoint(next) && difference(active.voters, next.voters) === 0
  if (isJoint(next)) return difference(active.voters, next.votersOutgoing) === 0
  return difference(active.voters, next.voters) <= 1
}

const isMember = (configuration: Configuration, id: MemberId): boolean => configuration.members.some((member) => member.id === id)

function difference(a: readonly MemberId[], b: readonly MemberId[]): number {
  return a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length
}
