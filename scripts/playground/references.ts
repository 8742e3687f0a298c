/** Finds the source lines that a scenario links to. It relies on the formatter's indentation, because a parser would slow every build. */
import type { Reference } from '../../packages/playground/src/lessons/script.js'

/** Returns the first and last line (1-based) of a declaration or a test, including its comment. */
export function rangeOf({ kind, file, name }: Reference, text: string): [number, number] {
  const lines = text.split('\n')
  const opening = kind === 'test' ? /^\s*(it|describe)\b/ : new RegExp(`^(export (async )?(function|class) |  )${name}\\b.*[{(]$`)
  const found = lines.flatMap((line, at) => (opening.test(line) && line.includes(name) ? [at] : []))
  const [start] = found
  if (start === undefined || found.length > 1)
    throw new Error(
      `playground: ${file} has "${name}" ${found.length} times, not once; update packages/playground/src/lessons/scenarios.ts`,
    )
  const closing = new RegExp(`^ {${lines[start]?.search(/\S/)}}\\}`)
  const last = lines.findIndex((line, at) => at > start && closing.test(line))
  let first = start
  while (/^\s*\/?\*/.test(lines[first - 1] ?? '')) first--
  return [first + 1, Math.max(start, last) + 1]
}
