import { BalsaError } from '@balsa/raft'

/** Adds what the user lacks to a PERMISSION_DENIED, because the server does not name the key. Returns other errors as they are. */
export function explainDenial(error: unknown, side: 'source' | 'target', right: string): unknown {
  if (!(error instanceof BalsaError) || error.code !== 'PERMISSION_DENIED') return error
  return new BalsaError('PERMISSION_DENIED', `the ${side}'s user may not ${right}`, {
    hint: `Grant that to one of the user's roles in the ${side}, then run the same command again.`,
    cause: error,
  })
}
