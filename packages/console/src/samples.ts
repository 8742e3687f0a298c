/** Time series derived from one member's metrics. They are kept only in the page's memory. */
import { type Metrics, quantile, rate } from './metrics.js'

/** The figures for the interval between two scrapes, with times in seconds. A figure is null if it has no data. */
export interface Sample {
  readonly atMs: number
  readonly values: Readonly<Record<FigureName, number | null>>
}

/** An event, such as a leader change, that is drawn across all charts. */
export interface Mark {
  readonly atMs: number
  readonly text: string
}

const FIGURES = {
  writes: (before: Metrics, now: Metrics, seconds: number) => rate(before, now, 'balsa_applied_commands_total', seconds),
  reads: (before: Metrics, now: Metrics, seconds: number) => rate(before, now, 'balsa_reads_total', seconds),
  commitMedian: (before: Metrics, now: Metrics) => quantile(before, now, 'balsa_commit_duration_seconds', 0.5),
  commitSlow: (before: Metrics, now: Metrics) => quantile(before, now, 'balsa_commit_duration_seconds', 0.99),
  syncMedian: (before: Metrics, now: Metrics) => quantile(before, now, 'balsa_disk_sync_duration_seconds', 0.5),
  syncSlow: (before: Metrics, now: Metrics) => quantile(before, now, 'balsa_disk_sync_duration_seconds', 0.99),
  loopMedian: (_: Metrics, now: Metrics) => now.get('balsa_event_loop_delay_seconds{quantile="p50"}') ?? null,
  loopSlow: (_: Metrics, now: Metrics) => now.get('balsa_event_loop_delay_seconds{quantile="p99"}') ?? null,
  unapplied: (_: Metrics, now: Metrics) => difference(now, 'balsa_commit_index', 'balsa_applied_index'),
  followerLag: (_: Metrics, now: Metrics) => now.get('balsa_follower_lag_entries') ?? null,
} satisfies Record<string, (before: Metrics, now: Metrics, seconds: number) => number | null>

export type FigureName = keyof typeof FIGURES
const NAMES = Object.keys(FIGURES) as FigureName[]

function difference(metrics: Metrics, more: string, less: string): number | null {
  const [a, b] = [metrics.get(more), metrics.get(less)]
  return a === undefined || b === undefined ? null : Math.max(0, a - b)
}

/** The samples to keep: half an hour's worth, at one sample every two seconds. */
const MAX_SAMPLES = 900
/** If two scrapes are further apart, as in a background tab or an outage, the chart shows a gap instead of a meaningless average. */
const LONGEST_STEP_MS = 15_000

export class Samples {
  readonly #samples: Sample[] = []
  readonly #marks: Mark[] = []
  #last: { readonly atMs: number; readonly metrics: Metrics } | null = null
  #leadership = ''

  get all(): readonly Sample[] {
    return this.#samples
  }

  get marks(): readonly Mark[] {
    return this.#marks
  }

  add(atMs: number, metrics: Metrics): void {
    const last = this.#last
    this.#last = { atMs, metrics }
    if (last === null) return
    const seconds = (atMs - last.atMs) / 1000
    const isPause = atMs - last.atMs > LONGEST_STEP_MS
    if (isPause && this.#samples.length === 0) return
    const valueOf = (name: FigureName): number | null => (isPause ? null : FIGURES[name](last.metrics, metrics, seconds))
    this.#samples.push({ atMs, values: Object.fromEntries(NAMES.map((name) => [name, valueOf(name)])) as Sample['values'] })
    if (this.#samples.length > MAX_SAMPLES) this.#samples.shift()
    const oldest = this.#samples[0]?.atMs ?? atMs
    while ((this.#marks[0]?.atMs ?? oldest) < oldest) this.#marks.shift()
  }

  /** Records the current term and leader, and adds a mark if they have changed. */
  lead(atMs: number, term: number, leader: string | null): void {
    const now = `${term} ${leader}`
    const known = this.#leadership
    this.#leadership = now
    if (known === '' || known === now) return
    this.#marks.push({ atMs, text: leader === null ? `term ${term}: no leader` : `term ${term}: ${leader} leads` })
  }
}
