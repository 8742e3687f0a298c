/** The building blocks of scenario scripts. A script holds only actions that a user could take, and conditions to wait for. */
import type { WorldOptions } from '@balsa/sim/internal'
import type { Action, ClientName, MemberActionType } from '../actions.js'
import type { Cluster } from '../run/cluster.js'
import type { RuleName } from './rules.js'

export type Condition = (cluster: Cluster, waitedMs: number) => boolean

export interface Stage {
  readonly text: string
  /** For each rule, the text to show instead of `text` when the user has broken that rule. */
  readonly broken?: Partial<Record<RuleName, string>>
  readonly script: readonly (Action | Condition)[]
}

/** A link to source code. `name` is an export, a method or part of a test title. The build fails unless it matches once in `file`. */
export interface Reference {
  readonly kind: 'code' | 'test'
  readonly file: string
  readonly name: string
}

export interface Scenario {
  readonly label: string
  readonly title: string
  readonly core: WorldOptions['core']
  readonly references: readonly Reference[]
  /** The first stage is the introduction, which has already run when the scenario opens. */
  readonly stages: readonly Stage[]
}

export const on = (member: number, type: MemberActionType): Action => ({ type, member })
export const partition = (...groups: string[]): Action => ({ type: 'partition', groups })
export const put = (client: ClientName, key: string, value: string): Action => ({ type: 'put', client, key, value })
export const append = (client: ClientName, key: string, value: string): Action => ({ type: 'append', client, key, value })
export const get = (client: ClientName, key: string): Action => ({ type: 'get', client, key, value: '' })

export const wait =
  (ms: number): Condition =>
  (_cluster, waitedMs) =>
    waitedMs >= ms
export const started =
  (...ids: number[]): Condition =>
  (cluster) =>
    ids.every((id) => cluster.core(id) !== null)
export const leads =
  (id: number): Condition =>
  ({ leader }) =>
    leader?.id === id
export const newLeader: Condition = ({ leader }) => leader !== null && leader.term > 1
export const answered =
  (name: ClientName): Condition =>
  ({ clients }) =>
    clients.calls.every(({ client, outcome }) => client !== name || outcome !== 'pending')

/** A condition that holds once these members have applied the leader's whole log. */
export const caughtUp =
  (...ids: number[]): Condition =>
  (cluster) => {
    const { leader } = cluster
    return (
      leader !== null &&
      ids.map((id) => cluster.core(id)).every((core) => core?.appliedIndex === leader.lastIndex && core.lastTerm === leader.term)
    )
  }
