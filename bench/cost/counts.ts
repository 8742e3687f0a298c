import { basename } from 'node:path'

/** Amounts by name, such as the instructions of each function. */
export type Counts = Record<string, number>

export function add(counts: Counts, name: string, amount: number): void {
  counts[name] = (Object.hasOwn(counts, name) ? (counts[name] ?? 0) : 0) + amount
}

export const totalOf = (counts: Counts): number => Object.values(counts).reduce((sum, amount) => sum + amount, 0)

export function minus(counts: Counts, other: Counts): Counts {
  const differences = { ...counts }
  for (const [name, amount] of Object.entries(other)) add(differences, name, -amount)
  return differences
}

export const dividedBy = (counts: Counts, divisor: number): Counts =>
  Object.fromEntries(Object.entries(counts).map(([name, amount]) => [name, amount / divisor]))

/** Names a JavaScript function, with its place in the bundle. */
export const functionName = (name: string, file: string, line: number): string =>
  `${name || '(anonymous)'} ${file.startsWith('node:') ? file : basename(file)}:${line}`
