/** The Raft rules that a user can break. To break one, the build applies a mutant from tests/mutants to a copy of the worker. */
import type { ScenarioName } from './scenarios.js'

export const RULE_NAMES = ['old-term', 'no-majority', 'stale-read', 'no-dedup'] as const
export type RuleName = (typeof RULE_NAMES)[number]

interface Rule {
  readonly label: string
  readonly mutant: string
  /** The scenario that shows what goes wrong when this rule is broken. */
  readonly scenario: ScenarioName
}

export const RULES: Readonly<Record<RuleName, Rule>> = {
  'old-term': { label: "Commit an old term's entry", mutant: 'B1', scenario: 'figure-8' },
  'no-majority': { label: 'Commit without a majority', mutant: 'G8', scenario: 'partition' },
  'stale-read': { label: 'Read without a majority', mutant: 'E1', scenario: 'partition' },
  'no-dedup': { label: 'Execute a retried write again', mutant: 'G1', scenario: 'retry' },
}
