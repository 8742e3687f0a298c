/** etcd's health pages: `/health`, and the named checks of `/livez` and `/readyz`. */
import { type KvStats, saysFull } from '@balsa/machine/internal'
import { isWitnessRefusal } from '@balsa/raft/internal'
import { statusOfError } from './errors.js'
import type { EtcdMember } from './member.js'

export interface HealthPage {
  readonly status: number
  readonly body: string | object
}

/** A health check. Resolves with null if it passes, and otherwise with the reason. */
type Check = () => Promise<string | null>

export class HealthChecks {
  readonly #member: EtcdMember
  readonly #groups: Readonly<Record<string, ReadonlyMap<string, Check>>>

  constructor(member: EtcdMember, isReady: () => boolean) {
    this.#member = member
    const serializable = ['serializable_read', () => this.#read('stale', () => null)] as const
    this.#groups = {
      livez: new Map([serializable]),
      readyz: new Map<string, Check>([
        ['data_corruption', () => this.#alarm('stale', ['NOSPACE'])],
        serializable,
        ['linearizable_read', async () => (isReady() ? this.#read('linearizable', () => null) : 'no leader, or not caught up')],
        ['non_learner', async () => (this.#isLearner ? 'not supported for learner' : null)],
      ]),
    }
  }

  /** Returns the health page for a path. Returns null for other paths, and for a plain `/livez` or `/readyz`, which use Balsa's format. */
  page(path: string, query: string): Promise<HealthPage> | null {
    const parameters = new URLSearchParams(query)
    const excluded = parameters.getAll('exclude')
    if (path === '/health') return this.#health(parameters.get('serializable') === 'true', excluded)
    const [, group = '', name] = /^\/(livez|readyz)(?:\/(\w+))?$/.exec(path) ?? []
    const checks = this.#groups[group]
    if (checks === undefined || !(name === undefined ? parameters.has('verbose') || excluded.length > 0 : checks.has(name))) return null
    // Run the non_learner check only if it is requested by name, because a Balsa learner serves every request.
    const chosen = [...checks].filter(([each]) => (name === undefined ? each !== 'non_learner' && !excluded.includes(each) : each === name))
    return run(chosen, parameters.has('verbose'))
  }

  get #isLearner(): boolean {
    const { members, memberId } = this.#member.store.status()
    return members.some(({ id, role }) => id === memberId && role === 'learner')
  }

  async #health(serializable: boolean, excluded: readonly string[]): Promise<HealthPage> {
    const reason = await this.#alarm(serializable ? 'stale' : 'linearizable', excluded)
    this.#member.counters.health[reason === null ? 'success' : 'failures']++
    return { status: reason === null ? 200 : 503, body: { health: String(reason === null), reason: reason ?? '' } }
  }

  async #alarm(consistency: 'stale' | 'linearizable', excluded: readonly string[]): Promise<string | null> {
    const corrupt = excluded.includes('CORRUPT') ? null : 'ALARM CORRUPT'
    if (corrupt !== null && this.#member.divergence?.suspect === 'this') return corrupt
    return this.#read(consistency, ({ noSpace, alarms }) => {
      if ((noSpace || saysFull(alarms)) && !excluded.includes('NOSPACE')) return 'ALARM NOSPACE'
      return alarms.some(({ kind }) => kind === 'corrupt') ? corrupt : null
    })
  }

  async #read(consistency: 'stale' | 'linearizable', check: (stats: KvStats) => string | null): Promise<string | null> {
    try {
      return check((await this.#member.store.readWithAge({ type: 'stats' }, { consistency, untilMs: this.#member.untilMs() })).answer)
    } catch (error) {
      // A witness has no data, so its read fails. That counts as a pass: a quorum has confirmed the read by then.
      return this.#member.isWitness && isWitnessRefusal(error) ? null : statusOfError(error).message
    }
  }
}

async function run(checks: readonly (readonly [string, Check])[], verbose: boolean): Promise<HealthPage> {
  const results = await Promise.all(checks.map(async ([name, check]) => ({ name, failure: await check() })))
  const lines = results.map(({ name, failure }) => (failure === null ? `[+]${name} ok\n` : `[-]${name} failed: ${failure}\n`)).join('')
  return results.every(({ failure }) => failure === null)
    ? { status: 200, body: `${verbose ? lines : ''}ok\n` }
    : { status: 503, body: lines }
}
