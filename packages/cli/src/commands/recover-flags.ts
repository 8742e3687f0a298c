import type { CommonFlags } from '../options.js'
import type { BumpFlags } from '../revision-bump.js'

export interface RecoverFlags extends CommonFlags, BumpFlags {
  readonly dataDir?: readonly string[]
  readonly yes?: string
  readonly dryRun?: boolean
  readonly acceptRollback?: boolean
  readonly force?: boolean
}
