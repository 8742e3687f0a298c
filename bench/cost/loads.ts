/** The loads that bench/cost.ts counts, and their names. */

export interface Work {
  readonly through: 'store' | 'etcd' | 'replica'
  /** About how many puts one call equals. A run of a heavier call makes fewer of them. */
  readonly weight: number
  /** The virtual time that a call takes, if it does not follow from its weight. */
  readonly callMs?: number
  readonly isRead?: true
}

export const WORKS = {
  put: { through: 'store', weight: 1 },
  ttl: { through: 'store', weight: 1 },
  hit: { through: 'store', weight: 1 },
  touch: { through: 'store', weight: 1 },
  get: { through: 'store', weight: 1, isRead: true },
  message: { through: 'store', weight: 1 },
  lock: { through: 'store', weight: 5 },
  job: { through: 'store', weight: 5 },
  // At this pace a user returns after more than a second, when the session's renewal is due.
  page: { through: 'store', weight: 4, callMs: 1 },
  'etcd-put': { through: 'etcd', weight: 1 },
  'etcd-cas': { through: 'etcd', weight: 2 },
  'etcd-txn': { through: 'etcd', weight: 25 },
  'etcd-list': { through: 'etcd', weight: 25, isRead: true },
  'replica-write': { through: 'replica', weight: 1 },
  'replica-read': { through: 'replica', weight: 1, isRead: true },
} as const satisfies Record<string, Work>

export type WorkName = keyof typeof WORKS

export interface Load {
  readonly work: WorkName
  readonly callers: number
  readonly members: number
}

const isWork = (name: string): name is WorkName => Object.hasOwn(WORKS, name)

export const nameOf = ({ work, callers, members }: Load): string => `${work}:${callers}${members === 1 ? '' : `:${members}`}`

/** Returns the loads that a name stands for, or none if it is invalid. `all` and a bare WORK stand for the usual callers and members. */
export function loadsOf(name: string): Load[] {
  if (name === 'all') return Object.keys(WORKS).flatMap(loadsOf)
  if (isWork(name)) return [1, 3].flatMap((members) => [64, 1].map((callers) => ({ work: name, callers, members })))
  const [, work = '', callers, members = 1] = /^([a-z-]+):([1-9]\d{0,2})(?::([13]))?$/.exec(name) ?? []
  return isWork(work) ? [{ work, callers: Number(callers), members: Number(members) }] : []
}

/** The number of calls that a run counts, in whole rounds of all callers. A lone call costs several times as much as one in a batch. */
export function callsOf({ work, callers, members }: Load, percent: number): number {
  const puts = (callers === 1 ? 1500 : 12_800) / (members === 1 ? 1 : 2)
  return callers * Math.max(2, Math.round((puts * percent) / 100 / WORKS[work].weight / callers))
}
