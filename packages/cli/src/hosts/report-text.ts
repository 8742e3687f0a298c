/** The words in which the commands for hosts show a report. */
import type { ClusterReport, GroupReport, MemberReport } from '@balsa/node/internal'
import { escapeControl } from '@balsa/server/internal'
import { shellWord } from '@balsa/util/internal'
import type { Io } from '../io.js'
import type { OutputFormat } from '../output.js'

export const NO_MAJORITY = 'the hosts have no majority, so nothing can be changed, and the list of groups may be out of date'
const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const

export function byteSize(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  return `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 1)} ${UNITS[power]}`
}

export const numberCell = (value: number | null): string => (value === null ? '' : String(value))
/** Scripts get the exact number. */
export const sizeCell = (bytes: number | null, format: OutputFormat): string =>
  bytes !== null && format === 'table' ? byteSize(bytes) : numberCell(bytes)

export const quotedName = (name: string): string => escapeControl(JSON.stringify(name))

/** A command for a shell. A name with control characters cannot be shown as it is, so a placeholder stands for it. */
export function groupCommand(verb: string, name: string, options: readonly string[] = [], operands: readonly string[] = []): string {
  const word = escapeControl(name) === name ? shellWord(name) : 'GROUP'
  const [flags, words] = [options.map(shellWord), [word, ...operands.map(shellWord)]]
  return ['balsactl group', verb, ...(name.startsWith('-') ? [...flags, '--', ...words] : [...words, ...flags])].join(' ')
}

/** What is unusual about a member, or null. */
function remarkOn({ host, state, change, leader }: MemberReport): string | null {
  if (state === 'running' && change === null) return leader === null ? `${host}: knows no leader` : null
  return `${host}: ${[change, state === 'running' ? null : state].filter((word) => word !== null).join(', ')}`
}

export const remarksOn = ({ members }: GroupReport): string => members.flatMap((member) => remarkOn(member) ?? []).join('; ')

export function warnOf({ isCurrent, hosts }: ClusterReport, io: Io): void {
  const warnings = [...(isCurrent ? [] : [NO_MAJORITY]), ...hosts.flatMap(({ error }) => error?.message ?? [])]
  for (const warning of warnings) io.err(`warning: ${escapeControl(warning)}\n`)
}
