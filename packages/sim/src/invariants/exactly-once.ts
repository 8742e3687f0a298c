import type { Workload } from '../clients/workload.js'
import { violate } from './violate.js'
import type { World } from '../world/world.js'

/**
 * Checks that an acknowledged append appears exactly once, a refused one never, and one with an unknown outcome at most once (thesis,
 * section 6.3). It reads the final lists, when no call is pending.
 */
export function checkExactlyOnce(world: World, workload: Workload, values: ReadonlyMap<string, string | null>): void {
  const name = 'exactly-once'
  const seen = new Map<string, number>()
  for (const [key, value] of values) {
    if (!key.startsWith('list')) continue
    for (const token of value?.match(/\.*\d+;/g) ?? []) seen.set(token, (seen.get(token) ?? 0) + 1)
  }
  for (const [token, { key, outcome }] of workload.tokens) {
    if (!key.startsWith('list')) continue
    const times = seen.get(token) ?? 0
    if (times > 1) violate(world, name, `${token} appears ${times} times in ${key} (outcome: ${outcome})`)
    if (outcome === 'ok' && times === 0) violate(world, name, `the append of ${token} to ${key} was acknowledged, but is missing`)
    if (outcome === 'fail' && times > 0) violate(world, name, `${token} was refused, but appears in ${key}`)
  }
}
