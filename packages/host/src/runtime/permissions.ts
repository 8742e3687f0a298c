/** Support for Node's permission model (`--permission`). A denial becomes a CONFIG error that names the missing flag. */
import { BalsaError } from '@balsa/raft'
import { codeOf } from '@balsa/util/internal'

const FLAGS: Readonly<Record<string, string>> = {
  FileSystemRead: '--allow-fs-read',
  FileSystemWrite: '--allow-fs-write',
  Net: '--allow-net',
  WorkerThreads: '--allow-worker',
}

export const isRestricted = (): boolean => (process.permission as unknown) !== undefined

/** Whether the model only reports what it would deny. Node.js then still disables some calls, so `isRestricted` stays true. */
const isAudit = (): boolean =>
  [...process.execArgv, ...(process.env['NODE_OPTIONS'] ?? '').split(/\s+/)].some((flag) => /^--permission[-_]audit$/.test(flag))

export const isPermitted = (scope: string, path?: string): boolean => !isRestricted() || isAudit() || process.permission.has(scope, path)

export const isDenial = (error: unknown): boolean => codeOf(error) === 'ERR_ACCESS_DENIED'

/** Whether this process may use the network. Versions before Node.js 25 do not restrict it. */
export const mayUseNetwork = (): boolean => !process.allowedNodeEnvironmentFlags.has('--allow-net') || isPermitted('net')

export const mayStartWorkers = (): boolean => isPermitted('worker')

/** Returns the CONFIG error "--permission does not allow Balsa to <action>: add <flags>". */
export const notPermitted = (action: string, flags: string, cause?: unknown): BalsaError =>
  new BalsaError('CONFIG', `--permission does not allow Balsa to ${action}: add ${flags}`, {
    hint: 'See docs/access.md, "Node\'s permission model".',
    ...(cause === undefined ? {} : { cause }),
  })

/** Converts a permission-model denial (see `isDenial`) to a CONFIG error. */
export function denialError(action: string, cause: unknown): BalsaError {
  const { permission = '', resource = '' } = cause as { readonly permission?: string; readonly resource?: string }
  const flag = FLAGS[permission]
  if (flag !== undefined) return notPermitted(action, flag.includes('-fs-') && resource !== '' ? `${flag}=${resource}` : flag, cause)
  return new BalsaError('CONFIG', `--permission does not allow Balsa to ${action}, and no flag of this Node.js grants that`, {
    cause,
    hint: 'Start this process without --permission, or run balsad in another process and use connect().',
  })
}

/** @throws CONFIG */
export function requireNetwork(action: string): void {
  if (!mayUseNetwork()) throw notPermitted(action, '--allow-net')
}
