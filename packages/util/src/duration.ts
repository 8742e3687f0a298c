/** Durations in the syntax of etcd's flags, and also in days. */

const UNITS: Readonly<Record<string, number>> = { ns: 1e-6, us: 1e-3, µs: 1e-3, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }
const PART = /(\d+(?:\.\d+)?|\.\d+)(ns|us|µs|ms|s|m|h|d)/gy

/** Parses a duration such as `72h`, `1h30m`, `100ms`, `7d` or `0` to milliseconds. Returns null for any other text. */
export function parseDuration(text: string): number | null {
  if (text === '0') return 0
  if (text === '' || text.replace(PART, '') !== '') return null
  let total = 0
  for (const [, count = '', unit = ''] of text.matchAll(PART)) total += Number(count) * (UNITS[unit] ?? 0)
  return Number.isSafeInteger(Math.round(total)) ? Math.round(total) : null
}
