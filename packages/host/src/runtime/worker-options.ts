import type { WorkerOptions } from 'node:worker_threads'

/** Yarn's Plug'n'Play hooks. Without them a worker cannot load any package. */
const RESOLVER =
  /(?<=^|\s)(?:-r|--require|--(?:experimental-)?loader)[ =](?:"[^"]*\.pnp\.(?:c?js|loader\.mjs)"|\S*\.pnp\.(?:c?js|loader\.mjs)(?=\s|$))/g

/**
 * Options for a worker that runs only Balsa's code. Workers otherwise inherit the application's flags and NODE_OPTIONS, and would run
 * its preloads again, such as a monitoring agent that opens a port. Process-wide settings, such as the heap limit, still apply.
 */
export function withoutPreloads(env: NodeJS.ProcessEnv = process.env): Pick<WorkerOptions, 'execArgv' | 'env'> {
  return { execArgv: [], env: { ...env, NODE_OPTIONS: env['NODE_OPTIONS']?.match(RESOLVER)?.join(' ') ?? '' } }
}
