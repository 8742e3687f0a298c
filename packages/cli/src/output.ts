import { escapeControl, escapeJson } from '@balsa/server/internal'

export const OUTPUT_FORMATS = ['plain', 'table', 'json'] as const
export type OutputFormat = (typeof OUTPUT_FORMATS)[number]
export const isFormat = (text: string): text is OutputFormat => OUTPUT_FORMATS.some((format) => format === text)

export interface Column {
  readonly title: string
  /** Right-aligns the column, as for numbers. */
  readonly right?: boolean
}

/** The minimum width of a wrapped column. A narrower column is hard to read. */
const MIN_WRAP_WIDTH = 20

/**
 * Aligned columns without borders. A table that exceeds `width` wraps its last column. If that is not enough, each row becomes a block of
 * "TITLE  value" lines. Nothing is cut off. `paint` colours the text of a row; the heading is row -1.
 */
export function table(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  width: number = Number.POSITIVE_INFINITY,
  paint: (text: string, row: number) => string = (text) => text,
): string {
  const titles = columns.map(({ title }) => title)
  const safe = rows.map((row) => row.map((cell) => (cell === '' ? '-' : escapeControl(cell))))
  const widths = titles.map((title, at) => safe.reduce((widest, row) => Math.max(widest, row[at]?.length ?? 0), title.length))
  const indent = widths.slice(0, -1).reduce((sum, each) => sum + each + 2, 0)
  if (indent + Math.min(MIN_WRAP_WIDTH, widths.at(-1) ?? 0) > width) {
    const labelWidth = Math.max(...titles.map(({ length }) => length)) + 2
    const block = (row: readonly string[]): string =>
      titles.map((title, at) => hanging(title.padEnd(labelWidth), row[at] ?? '', width)).join('\n')
    return safe.map((row, at) => `${paint(block(row), at)}\n`).join('\n')
  }
  const line = (cells: readonly string[]): string => {
    const padded = cells.map((cell, at) => (columns[at]?.right === true ? cell.padStart(widths[at] ?? 0) : cell.padEnd(widths[at] ?? 0)))
    const text = padded.join('  ').trimEnd()
    return hanging(text.slice(0, indent), text.slice(indent), width)
  }
  return [titles, ...safe].map((row, at) => `${paint(line(row), at - 1)}\n`).join('')
}

/** Returns `label` followed by `text`, wrapped with a hanging indent. Lines break at spaces where possible. */
function hanging(label: string, text: string, width: number): string {
  const textWidth = Math.max(MIN_WRAP_WIDTH, width - label.length)
  if (text.length <= textWidth) return label + text
  const lines = text.match(new RegExp(`.{1,${textWidth}}(?: |$)|.{${textWidth}}`, 'gsu')) ?? []
  return label + lines.map((line) => line.trimEnd()).join(`\n${' '.repeat(label.length)}`)
}

/** Formats rows for scripts: tab-separated, without a header. `nothing` is printed for an empty cell. */
export const tabbed = (rows: readonly (readonly string[])[], nothing = '-'): string =>
  rows.map((row) => `${row.map((cell) => (cell === '' ? nothing : escapeControl(cell))).join('\t')}\n`).join('')

/** Formats a list in the chosen format. JSON prints `value` instead of the rows. */
export function listing(
  format: OutputFormat,
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  value: unknown,
  width?: number,
): string {
  if (format === 'json') return json(value)
  return format === 'plain' ? tabbed(rows) : table(columns, rows, width)
}

/** Indented JSON, with control characters escaped. */
export const json = (value: unknown): string => `${escapeJson(JSON.stringify(value, null, 2))}\n`

/** One line of JSON Lines, with control characters escaped. */
export const jsonLine = (value: unknown): string => `${escapeJson(JSON.stringify(value))}\n`
