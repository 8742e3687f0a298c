/** What a user or a scenario can do to the cluster. A run is determined by its scenario, seed, broken rule and timed actions. */

export const CLIENTS = ['A', 'B'] as const
export type ClientName = (typeof CLIENTS)[number]

export const MEMBER_ACTIONS = ['timeout', 'crash', 'power', 'restart', 'pause', 'resume', 'corrupt', 'snapshot', 'remove'] as const
export type MemberActionType = (typeof MEMBER_ACTIONS)[number]

export interface CallAction {
  readonly type: 'put' | 'append' | 'get'
  readonly client: ClientName
  readonly key: string
  /** Empty for a get. */
  readonly value: string
}

export type Action =
  | CallAction
  | { readonly type: MemberActionType; readonly member: number }
  /** Each group, such as `12A`, lists members and clients that reach only each other. An empty list heals the network. */
  | { readonly type: 'partition'; readonly groups: readonly string[] }
  | { readonly type: 'drop'; readonly message: number }
  /** Gives up a pending call. Calls are numbered from 1. */
  | { readonly type: 'abort'; readonly call: number }
  | { readonly type: 'add' }

export interface TimedAction {
  readonly atMs: number
  readonly action: Action
}

/** Limits on a run. They bound the length of its shareable link and the time to replay it. */
export const LIMITS = { runMs: 120_000, actions: 200, keyLength: 8, valueLength: 16, memberId: 9, pendingCalls: 8 } as const

/** Input that the playground does not accept. The message is for the user, and the run is unchanged. */
export class ActionRefusal extends Error {}

export function checkCall({ key, value }: CallAction): void {
  if (key.length < 1 || key.length > LIMITS.keyLength) throw new ActionRefusal(`A key has 1 to ${LIMITS.keyLength} characters.`)
  if (value.length > LIMITS.valueLength) throw new ActionRefusal(`A value has at most ${LIMITS.valueLength} characters.`)
  if ([key, value].some((text) => /[\p{Cc}\p{Cs}\uFEFF]/u.test(text))) throw new ActionRefusal('Keys and values must be printable text.')
}

export function areConnected(groups: readonly string[], one: number | string, other: number | string): boolean {
  return groups.every((group) => group.includes(String(one)) === group.includes(String(other)))
}

/** `12A` becomes `m1, m2, client A`. */
export const describeGroup = (group: string): string =>
  [...group].map((name) => (/\d/.test(name) ? `m${name}` : `client ${name}`)).join(', ')
