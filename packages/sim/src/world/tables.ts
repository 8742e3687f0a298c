import type { Role } from '@balsa/raft'
import type { Coverage } from './coverage.js'

interface Count {
  times: number
}

/** Counters for each input or message type. For speed, it uses a Map and caches the counter of the last type. */
class Counts {
  readonly all = new Map<string, Count>()
  #newest = ''
  #count: Count = { times: 0 }

  add(type: string): void {
    if (type !== this.#newest) {
      this.#newest = type
      this.#count = this.all.get(type) ?? { times: 0 }
      this.all.set(type, this.#count)
    }
    this.#count.times++
  }
}

/** The inputs and messages that the core received in one role. */
export interface Rows {
  readonly inputs: Counts
  readonly messages: Counts
}

const noRows = (): Rows => ({ inputs: new Counts(), messages: new Counts() })

/** Fast counters of which inputs and messages the core received in each role, for coverage. */
export class Tables {
  readonly #roles: Record<Role, Rows> = { follower: noRows(), preCandidate: noRows(), candidate: noRows(), leader: noRows() }

  of(role: Role): Rows {
    return this.#roles[role]
  }

  addTo(coverage: Coverage): void {
    for (const kind of ['input', 'message'] as const) {
      for (const [role, rows] of Object.entries(this.#roles)) {
        for (const [type, { times }] of rows[`${kind}s`].all) coverage.hit(`${kind} ${role} ${type}`, times)
      }
    }
  }
}
