import { BalsaError } from '@balsa/raft'
import { codeOf } from '@balsa/util/internal'

/** Resolves to code that a running process loads at its first use. Throws UNAVAILABLE if a deploy has deleted the package's files. */
export async function lateCode<Module>(call: string, loading: Promise<Module>): Promise<Module> {
  try {
    return await loading
  } catch (cause) {
    if (!['MODULE_NOT_FOUND', 'ERR_MODULE_NOT_FOUND'].includes(String(codeOf(cause)))) throw cause
    const hint = 'Restart this process, so that it runs the installed release.'
    throw new BalsaError('UNAVAILABLE', `${call}: Balsa's files were deleted after this process started`, { cause, hint })
  }
}
