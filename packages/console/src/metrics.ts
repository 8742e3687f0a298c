/** Parses /metrics, and computes rates and quantiles. */

/** The value of each series, keyed by its name and labels as they appear in the text. */
export type Metrics = ReadonlyMap<string, number>

const LINE = /^([a-zA-Z_:][\w:]*(?:\{.*\})?) (\S+)/

export function parseMetrics(text: string): Metrics {
  const series = new Map<string, number>()
  for (const line of text.split('\n')) {
    const [, name, value] = LINE.exec(line) ?? []
    const figure = value === '+Inf' ? Number.POSITIVE_INFINITY : Number(value)
    if (name !== undefined && !Number.isNaN(figure)) series.set(name, figure)
  }
  return series
}

/** Returns a counter's increase per second, or null if it is missing or was reset by a restart. */
export function rate(before: Metrics, now: Metrics, name: string, seconds: number): number | null {
  const [from, to] = [before.get(name), now.get(name)]
  if (from === undefined || to === undefined || to < from || seconds <= 0) return null
  return (to - from) / seconds
}

/**
 * Estimates a quantile of a histogram's samples between two scrapes, or returns null if there are none. Like Prometheus, it interpolates
 * linearly within the bucket.
 */
export function quantile(before: Metrics, now: Metrics, name: string, share: number): number | null {
  const buckets = bucketsBetween(before, now, name)
  const total = buckets.at(-1)?.count ?? 0
  if (total <= 0) return null
  const wanted = share * total
  let lower = 0
  let below = 0
  for (const { bound, count } of buckets) {
    if (count >= wanted && count > below) {
      // The last bucket has no upper bound, so return its lower one.
      if (bound === Number.POSITIVE_INFINITY) return lower
      return lower + (bound - lower) * ((wanted - below) / (count - below))
    }
    lower = bound
    below = count
  }
  return lower
}

interface Bucket {
  readonly bound: number
  /** The cumulative count, including all lower buckets. */
  readonly count: number
}

function bucketsBetween(before: Metrics, now: Metrics, name: string): readonly Bucket[] {
  const start = `${name}_bucket{le="`
  const buckets: Bucket[] = []
  for (const [series, value] of now) {
    if (!series.startsWith(start)) continue
    const bound = series.slice(start.length, series.indexOf('"', start.length))
    const count = value - (before.get(series) ?? 0)
    // A lower count means that the process has restarted, so all its samples are new.
    buckets.push({ bound: bound === '+Inf' ? Number.POSITIVE_INFINITY : Number(bound), count: count < 0 ? value : count })
  }
  return buckets.sort((a, b) => a.bound - b.bound)
}
