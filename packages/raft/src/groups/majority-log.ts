/** Logs the groups that have no majority. It waits for a second check, because members that start together need a moment to meet. */
import type { MemberLogger } from '../member/options.js'

/** The most names in one message. A lost host can affect hundreds of groups. */
const MAX_NAMED = 10

export const NO_MAJORITY_HINT =
  'Start those hosts, or mend what their list() shows for the group. If their copies are lost, restore a backup of the group: ' +
  'a member that has the state can still write one, with { stale: true }.'

function describe(groups: readonly string[]): string {
  const named = groups.slice(0, MAX_NAMED).map((name) => JSON.stringify(name))
  return named.join(', ') + (groups.length > MAX_NAMED ? ` and ${groups.length - MAX_NAMED} more` : '')
}

export class MajorityLog {
  readonly #logger: MemberLogger
  #suspected: ReadonlySet<string> = new Set()
  #reported: ReadonlySet<string> = new Set()

  constructor(logger: MemberLogger) {
    this.#logger = logger
  }

  /** `lacking` are the groups that have no majority now. */
  check(lacking: ReadonlySet<string>): void {
    const confirmed = lacking.intersection(this.#suspected)
    const [lost, ended] = [[...confirmed.difference(this.#reported)], [...this.#reported.difference(confirmed)]]
    if (lost.length > 0) this.#logger.error({ groups: lost, hint: NO_MAJORITY_HINT }, `groups have no majority: ${describe(lost)}`)
    if (ended.length > 0) this.#logger.info({ groups: ended }, `groups no longer lack a majority: ${describe(ended)}`)
    this.#suspected = lacking
    this.#reported = confirmed
  }
}
