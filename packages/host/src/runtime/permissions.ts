/** Node's permission model (`--permission`). It allows no fsync, so only clients can run under it. A denial becomes a CONFIG error. */
import { BalsaError } from '@balsa/raft'
import { codeOf } from '@balsa/util/internal'

const FILE_FLAGS: Readonly<Record<string, string>> = { FileSystemRead: '--allow-fs-read', FileSystemWrite: '--allow-fs-write' }

export const isRestricted = (): boolean => (process.permission as unknown) !== undefined

/** Whether the model only reports what it would deny. Node.js then still disables fsync, so `isRestricted` stays true. */
const isAudit = (): boolean =>
  [...process.execArgv, ...(process.env['NODE_OPTIONS'] ?? '').split(/\s+/)].some((flag) => /^--permission[-_]audit$/.test(flag))

export const isDenial = (error: unknown): boolean => codeOf(error) === 'ERR_ACCESS_DENIED'

const missingFlag = (action: string, flag: string, options?: ErrorOptions): BalsaError =>
  new BalsaError('CONFIG', `--permission does not allow Balsa to ${action}: add ${flag}`, {
    ...options,
    hint: 'See docs/access.md, "Node\'s permission model".',
  })

const neverAllowed = (action: string, options?: ErrorOptions): BalsaError =>
  new BalsaError('CONFIG', `--permission does not allow Balsa to ${action}, and no flag grants that`, {
    ...options,
    hint: 'Start this process without --permission, or run balsad in another process and use connect().',
  })

/** Converts the denial of a file operation (see `isDenial`) to a CONFIG error. */
export function denialError(action: string, cause: unknown): BalsaError {
  const { permission = '', resource = '' } = cause as { readonly permission?: string; readonly resource?: string }
  const flag = FILE_FLAGS[permission]
  if (flag === undefined) return neverAllowed(action, { cause })
  return missingFlag(action, resource === '' ? flag : `${flag}=${resource}`, { cause })
}

/** @throws CONFIG */
export function requireFsync(): void {
  if (isRestricted()) throw neverAllowed('fsync its files')
}

/** @throws CONFIG */
export function requireNetwork(action: string): void {
  if (isRestricted() && !isAudit() && !process.permission.has('net')) throw missingFlag(action, '--allow-net')
}
