/** Formats the counts of bench/cost.ts. Wherever a list of two is given, the second is of the other build. */
import { add, type Counts, minus } from './counts.ts'

const LONGEST_NAME = 110

const format = (amount: number) => amount.toLocaleString('en', { maximumFractionDigits: Math.abs(amount) < 100 ? 2 : 0 })

export const row = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
export const header = (cells: readonly string[]): string => `${row(cells)}\n|${'---|'.repeat(cells.length)}`

export function cell([own = 0, other]: readonly number[]): string {
  if (other === undefined) return format(own)
  return `${format(own)} / ${format(other)}${other === 0 ? '' : ` = ${(own / other).toFixed(3)}`}`
}

/** Merges the functions that have one name in one file of the bundle. The file's hash and the lines differ between builds. */
function withoutPlaces(counts: Counts): Counts {
  const merged: Counts = {}
  for (const [name, amount] of Object.entries(counts)) add(merged, name.replace(/(-[\w-]{8}\.cjs)?:\d+$/, ''), amount)
  return merged
}

function largest(counts: Counts, top: number): string[] {
  const sorted = Object.entries(counts)
    .filter(([, amount]) => amount !== 0)
    .sort(([, a], [, b]) => Math.abs(b) - Math.abs(a))
  return sorted.slice(0, top).map(([name, amount]) => `${format(amount).padStart(10)}  ${name.slice(0, LONGEST_NAME)}`)
}

/** Lists the `top` largest counts, and the largest differences to the other build. */
export function attribution(title: string, [own = {}, other]: readonly Counts[], top: number): string {
  const lines = ['', `${title}:`, ...largest(own, top)]
  if (other === undefined) return lines.join('\n')
  const differences = minus(withoutPlaces(own), withoutPlaces(other))
  return [...lines, '', `${title}, minus those of the other build:`, ...largest(differences, top)].join('\n')
}
