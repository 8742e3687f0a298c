import { escapeControl, escapeJson } from '@balsa/server'

export const OUTPUT_FORMATS = ['plain', 'table', 'json'] as const
export type OutputFormat = (typeof OUTPUT_FORMATS)[number]
export const isFormat = (text: string): text is OutputFormat => OUTPUT_FORMATS.some((format) => format === text)

export interface Column {
  readonly title: string
  /** Numbers stand right. */
  readonly right?: boolean
}

/** Columns without borders, wide enough for their content: easy for the eye, and for awk. The last column is not padded. */
export function table(columns: readonly Column[], rows: readonly (readonly string[])[]): string {
  const safe = rows.map((row) => row.map((cell) => (cell === '' ? '-' : escapeControl(cell))))
  const widths = columns.map(({ title }, at) => safe.reduce((most, row) => Math.max(most, row[at]?.length ?? 0), title.length))
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, at) => (columns[at]?.right === true ? cell.padStart(widths[at] ?? 0) : cell.padEnd(widths[at] ?? 0)))
      .join('  ')
      .trimEnd()
  return `${[line(columns.map(({ title }) => title)), ...safe.map(line)].join('\n')}\n`
}

/** For scripts: one line per row, cells divided by tabs, no head. `nothing` stands for an empty cell. */
export const tabbed = (rows: readonly (readonly string[])[], nothing = '-'): string =>
  rows.map((row) => `${row.map((cell) => (cell === '' ? nothing : escapeControl(cell))).join('\t')}\n`).join('')

/** A list in each form; `value` is what JSON says. */
export function listing(format: OutputFormat, columns: readonly Column[], rows: readonly (readonly string[])[], value: unknown): string {
  if (format === 'json') return json(value)
  return format === 'plain' ? tabbed(rows) : table(columns, rows)
}

/** Indented, for both readers. */
export const json = (value: unknown): string => `${escapeJson(JSON.stringify(value, null, 2))}\n`

/** For one of many, each on its own line. */
export const jsonLine = (value: unknown): string => `${escapeJson(JSON.stringify(value))}\n`
