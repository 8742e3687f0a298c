import { checkHistory } from '../checker/check.js'
import type { Operation } from '../checker/model.js'
import { type RegisterInput, registerModel, type RegisterOutput } from '../checker/register.js'
import type { History } from '../clients/history.js'
import { violate } from './violate.js'
import type { World } from '../world/world.js'

type Each = Operation<RegisterInput, RegisterOutput>
type Placed = { readonly operation: Each; readonly place: number }

const MAX_STEPS = 3_000_000
const TOKEN = /\.*\d+;/g

/**
 * Checks that the clients' history is linearizable, key by key (Herlihy and Wing, 1990). Register keys go through the search, and an
 * undecided search fails. List keys see only appends of unique tokens and gets, so their final value gives the exact order to check.
 */
export function checkLinearizability(world: World, history: History, finalValues: ReadonlyMap<string, string | null>): void {
  const lists = new Map<string, Each[]>()
  const others: Each[] = []
  for (const operation of history.operations) {
    if (!operation.key.startsWith('list')) {
      others.push(operation)
      continue
    }
    lists.getOrInsert(operation.key, []).push(operation)
  }
  for (const [key, operations] of lists) checkList(world, key, operations, finalValues.get(key) ?? null)
  const result = checkHistory(others, registerModel, { maxSteps: MAX_STEPS })
  if (result.verdict === 'linearizable') return
  const name = result.verdict === 'undecided' ? 'linearizability-undecided' : 'linearizability'
  violate(world, name, result.failures.map(({ explanation }) => explanation).join('\n'))
}

/**
 * Checks a list key. Its final value orders all appends, and each read is placed after the last token that it saw. An operation that
 * returned before another was called must not come later in that order.
 */
function checkList(world: World, key: string, operations: readonly Each[], finalValue: string | null): void {
  const name = 'linearizability'
  const placed = placeInList(world, key, operations, finalValue)
  // Sweep the calls in order, tracking the furthest position of any operation that has already returned.
  const byCall = [...placed].sort((a, b) => a.operation.calledAt - b.operation.calledAt)
  const byReturn = placed
    .filter(({ operation }) => operation.returnedAt !== Infinity)
    .sort((a, b) => a.operation.returnedAt - b.operation.returnedAt)
  let ended = 0
  let furthest: Placed | null = null
  for (const each of byCall) {
    for (let next = byReturn[ended]; next !== undefined && next.operation.returnedAt < each.operation.calledAt; next = byReturn[++ended]) {
      if (furthest === null || next.place > furthest.place) furthest = next
    }
    if (furthest !== null && furthest.place > each.place) {
      const describe = ({ operation }: { readonly operation: Each }): string =>
        `${registerModel.describe(operation.input, operation.output)} (${operation.calledMs}..${operation.returnedMs})`
      violate(world, name, `${key}: ${describe(each)} began after ${describe(furthest)} had ended, but precedes it in ${finalValue}`)
    }
  }
}

/** Gives each append and read its place in the order of the final value. Reports a read that is not a prefix of that value. */
function placeInList(world: World, key: string, operations: readonly Each[], finalValue: string | null): Placed[] {
  const order = finalValue?.match(TOKEN) ?? []
  const placeOf = new Map(order.map((token, at) => [token, at + 1]))
  const placed: Placed[] = []
  for (const operation of operations) {
    const { input, output } = operation
    if (input.f === 'append') {
      const place = placeOf.get(input.value)
      if (place !== undefined) placed.push({ operation, place })
    } else if (input.f === 'get' && output !== null && output !== 'done' && 'value' in output) {
      const seen = output.value ?? ''
      if (!(finalValue ?? '').startsWith(seen))
        violate(world, 'linearizability', `${key}: a read saw ${seen}, which is not a prefix of ${finalValue}`)
      placed.push({ operation, place: (seen.match(TOKEN) ?? []).length + 0.5 })
    }
  }
  return placed
}
