import { type CommandResult, refusalError } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'

/**
 * Narrows a result to the expected type. Throws the state machine's refusal as a BalsaError, or OUTCOME_UNKNOWN for a result of another
 * type.
 */
export function expectResult<Type extends CommandResult['type']>(
  result: CommandResult,
  type: Type,
): Extract<CommandResult, { readonly type: Type }> {
  if (result.type === 'refused') throw refusalError(result.code)
  if (result.type !== type) throw new BalsaError('OUTCOME_UNKNOWN', `the store returned an unexpected ${result.type} result`)
  return result as Extract<CommandResult, { readonly type: Type }>
}
