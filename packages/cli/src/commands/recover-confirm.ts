import { formatId } from '@balsa/server'
import { firstLine, type Io } from '../io.js'
import { UsageError } from '../text.js'
import type { RecoverFlags } from './recover-flags.js'

/** Resolves to whether the operator has confirmed the plan with the old cluster's id. */
export async function confirm(clusterId: number, { yes }: RecoverFlags, isJson: boolean, io: Io): Promise<boolean> {
  const wanted = formatId(clusterId)
  if (yes !== undefined) {
    if (yes === wanted) return true
    throw new UsageError(`--yes must be the id of the old cluster, ${wanted}; nothing was changed`)
  }
  if (isJson) return false
  io.err(`Type ${wanted} to go on: `)
  const typed = await firstLine(io)
  if (typed?.trim() === wanted) return true
  io.err(`${typed === null ? '\n' : ''}Not confirmed: nothing was changed.\n`)
  return false
}
