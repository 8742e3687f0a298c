/** What a write's stamp can ask of the result of an earlier write. The state machine and the client decide alike. */
import type { CommandResult } from './result.js'

/** For `dependsOn`. */
export const hasSucceeded = (result: CommandResult | undefined): boolean => result?.type === 'txn' && result.succeeded

/** For `follows`. The state machine refuses with COMPARE_FAILED only to skip a write. */
export const hasRun = (result: CommandResult | undefined): boolean =>
  result !== undefined && !(result.type === 'refused' && result.code === 'COMPARE_FAILED')
