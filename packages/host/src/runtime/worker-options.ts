import { realpathSync } from 'node:fs'
import type { WorkerOptions } from 'node:worker_threads'
import { codeOf } from '@balsa/util/internal'
import { isRestricted } from './permissions.js'

/** Matches the flags that load Yarn's Plug'n'Play hooks, without which a worker cannot load any package. */
const RESOLVER =
  /(?<=^|\s)(?:-r|--require|--(?:experimental-)?loader)[ =](?:"[^"]*\.pnp\.(?:c?js|loader\.mjs)"|\S*\.pnp\.(?:c?js|loader\.mjs)(?=\s|$))/g

const PERMISSION_SWITCH = /^--(?:experimental[-_])?permission/
const PERMISSION_FLAG = /^--(?:(?:experimental[-_])?permission|allow[-_])/
const TAKES_PATH = /^--allow[-_]fs[-_](?:read|write)$/
/** One argument in NODE_OPTIONS, with its quotes. */
const WORD = /(?:"(?:\\.|[^"\\])*"|[^\s"])+/g

const unquoted = (word = ''): string => word.replaceAll('"', '')

const permissionFlagsIn = (words: readonly string[]): string[] =>
  words.filter((word, at) => PERMISSION_FLAG.test(unquoted(word)) || TAKES_PATH.test(unquoted(words[at - 1])))

/**
 * Options for a worker that runs only Balsa's code. Workers otherwise inherit the application's flags and NODE_OPTIONS, and would run its
 * preloads again, such as a monitoring agent that opens a port. Process-wide settings, such as the heap limit, still apply. A worker with
 * its own flags would escape `--permission`, so the permission flags are passed on.
 */
export function withoutPreloads(
  env: NodeJS.ProcessEnv = process.env,
  { execArgv, restricted } = { execArgv: process.execArgv, restricted: isRestricted() },
): Pick<WorkerOptions, 'execArgv' | 'env'> {
  const given = env['NODE_OPTIONS'] ?? ''
  const [flags, inEnv] = restricted ? [permissionFlagsIn(execArgv), permissionFlagsIn(given.match(WORD) ?? [])] : [[], []]
  // If no flag enables the permission model, it was enabled elsewhere, as in a configuration file. Inherit all options to keep it on.
  if (restricted && ![...flags, ...inEnv].some((word) => PERMISSION_SWITCH.test(unquoted(word)))) return {}
  return { execArgv: flags, env: { ...env, NODE_OPTIONS: [...(given.match(RESOLVER) ?? []), ...inEnv].join(' ') } }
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
