import { realpathSync } from 'node:fs'
import type { WorkerOptions } from 'node:worker_threads'
import { codeOf } from '@balsa/util/internal'
import { isRestricted } from './permissions.js'

/** Matches the flags that load Yarn's Plug'n'Play hooks, without which a worker cannot load any package. */
const RESOLVER =
  /(?<=^|\s)(?:-r|--require|--(?:experimental-)?loader)[ =](?:"[^"]*\.pnp\.(?:c?js|loader\.mjs)"|\S*\.pnp\.(?:c?js|loader\.mjs)(?=\s|$))/g

/**
 * Options for a worker that runs only Balsa's code. Workers otherwise inherit the application's flags and NODE_OPTIONS, and would run its
 * preloads again, such as a monitoring agent that opens a port. Process-wide settings, such as the heap limit, still apply.
 */
export function withoutPreloads(env: NodeJS.ProcessEnv = process.env): Pick<WorkerOptions, 'execArgv' | 'env'> {
  // A worker with flags of its own would escape `--permission`.
  if (isRestricted()) return {}
  return { execArgv: [], env: { ...env, NODE_OPTIONS: (env['NODE_OPTIONS']?.match(RESOLVER) ?? []).join(' ') } }
}

/**
 * Whether the working directory has been deleted. Every new worker then fails. `process.cwd()` cannot tell, because it caches its result.
 */
export function isWorkingDirectoryGone(): boolean {
  try {
    realpathSync.native('.')
    return false
  } catch (error) {
    return codeOf(error) === 'ENOENT'
  }
}
