import { BalsaError, type ErrorCode } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { escapeControl } from '@balsa/server/internal'
import { EXIT, type ExitCode } from './io.js'

/** A mistake on the command line. */
export class UsageError extends Error {}

const UNREACHABLE: ReadonlySet<ErrorCode> = new Set([
  'DEADLINE',
  'NO_LEADER',
  'NOT_LEADER',
  'UNAVAILABLE',
  'STOPPED',
  'OVERLOADED',
  'TRANSFER_IN_PROGRESS',
])

const NOT_FOUND: ReadonlySet<ErrorCode> = new Set(['MEMBER_UNKNOWN', 'GROUP_UNKNOWN', 'USER_UNKNOWN', 'ROLE_UNKNOWN', 'NOT_GRANTED'])

export function exitCodeOf(error: unknown): ExitCode {
  if (error instanceof UsageError) return EXIT.usage
  if (!(error instanceof BalsaError)) return EXIT.failed
  if (error.family === 'unknown') return EXIT.unknown
  if (error.code === 'COMPARE_FAILED' || NOT_FOUND.has(error.code)) return EXIT.notFound
  if (error.code === 'UNAUTHENTICATED' || error.code === 'PERMISSION_DENIED') return EXIT.denied
  return UNREACHABLE.has(error.code) ? EXIT.unreachable : EXIT.failed
}

/** Formats an error as two lines: the reason with the endpoints tried, and the next step. */
export function describeError(error: unknown, context: { readonly command: string; readonly endpoints: readonly string[] }): string {
  const invoked = `balsactl ${context.command}`.trim()
  if (error instanceof UsageError) return `${invoked}: ${escapeControl(error.message)}\nSee: ${invoked} --help\n`
  if (!(error instanceof BalsaError)) return `${invoked}: ${escapeControl(messageOf(error))}\n`
  const endpoints = context.endpoints.join(',')
  // Do not list the endpoints for a refusal, because every member would refuse in the same way.
  const answered = error.family === 'refused' && !UNREACHABLE.has(error.code)
  const asked = endpoints === '' || answered ? '' : ` (asked ${escapeControl(endpoints)})`
  const next = (isForHosts(context.command) ? nextStepAtHosts : nextStep)(error, context.command, endpoints)
  return `${invoked}: ${error.code}: ${escapeControl(error.message)}${asked}\nNext: ${next}\n`
}

/** Maps the first word of a command to the command that shows whether its change was applied. */
const SHOWN_BY: ReadonlyMap<string, string> = new Map([
  ['member', 'member list'],
  ['transfer-leader', 'member list'],
  ['user', 'user list'],
  ['role', 'role list'],
  ['auth', 'auth status'],
  ['lease', 'lease list'],
  ['alarm', 'alarm list'],
])

/** Whether this is one of the commands for a cluster of hosts. */
export const isForHosts = (command: string): boolean => /^(?:host|group) /.test(command)

/** The library's hints for these codes name its calls, or suit a lone replica. */
function nextStepAtHosts(error: BalsaError, command: string, endpoints: string): string {
  const balsactl = `balsactl --endpoints ${endpoints}`
  const list = command === 'host add' || command === 'host remove' ? 'host list' : 'group list'
  if (error.family === 'unknown') return `the hosts finish a change that they have recorded; check it with ${balsactl} ${list}`
  if (error.code === 'GROUP_UNKNOWN') return `${balsactl} group list`
  return error.hint === undefined || error.code === 'DEADLINE' ? `${balsactl} doctor` : escapeControl(error.hint)
}

function nextStep(error: BalsaError, command: string, endpoints: string): string {
  // migrate uses --from and --to, not --endpoints.
  if (command === 'migrate' && (error.family === 'unknown' || UNREACHABLE.has(error.code)))
    return 'check --from and --to, and run the same command again to resume'
  if (command === 'import' && error.family === 'unknown') return 'fix the cause and import again; that overwrites the keys imported so far'
  const shownBy = SHOWN_BY.get(command.replace(/ .*/, ''))
  if (error.family === 'unknown' && shownBy !== undefined)
    return `check whether it was applied: balsactl --endpoints ${endpoints} ${shownBy}`
  if (error.family === 'unknown')
    return `the write may be applied even after you read the key with balsactl --endpoints ${endpoints} get KEY`
  if (UNREACHABLE.has(error.code)) {
    if (endpoints.includes('peer://')) return 'check --endpoints and the secret, and that a majority of the members is running'
    if (endpoints.includes('https:')) return 'check --endpoints, --cacert, --cert and --key'
    return command === 'status'
      ? `check that balsad is running, or list other members with --endpoints`
      : `balsactl --endpoints ${endpoints} status`
  }
  return error.hint === undefined ? `balsactl ${command} --help` : escapeControl(error.hint)
}
