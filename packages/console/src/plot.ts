/** One point of a chart's line. A null value leaves a gap. */

export interface Point {
  readonly atMs: number
  readonly value: number | null
}

export interface Frame {
  readonly fromMs: number
  readonly toMs: number
  /** The value at the top edge. */
  readonly top: number
  readonly width: number
  readonly height: number
}

const STEPS = [1, 2, 5, 10]

/** Rounds up to 1, 2 or 5 times a power of ten. */
export function roundUp(value: number): number {
  if (value <= 0) return 1
  const power = 10 ** Math.floor(Math.log10(value))
  const step = STEPS.find((candidate) => candidate * power >= value * (1 - 1e-9)) ?? 10
  return Number((step * power).toPrecision(1))
}

export const xOf = ({ fromMs, toMs, width }: Frame, atMs: number): number => ((atMs - fromMs) / (toMs - fromMs)) * width
const yOf = ({ top, height }: Frame, value: number): number => height - (Math.min(value, top) / top) * height

const round = (value: number): string => value.toFixed(1).replace(/\.0$/, '')

/** Returns the `d` attribute of an SVG path. A missing value leaves a gap, and an isolated value is drawn as a short stroke. */
export function pathOf(points: readonly Point[], frame: Frame): string {
  let path = ''
  let drawing = false
  points.forEach(({ atMs, value }, at) => {
    if (value === null) {
      drawing = false
      return
    }
    const place = `${round(xOf(frame, atMs))} ${round(yOf(frame, value))}`
    path += `${drawing ? 'L' : 'M'}${place}`
    if (!drawing && (points[at + 1]?.value ?? null) === null) path += 'h4'
    drawing = true
  })
  return path
}

/** The point that is nearest to a time; null when there is none. */
export function nearestTo<P extends { readonly atMs: number }>(points: readonly P[], atMs: number): P | null {
  let best: P | null = null
  for (const point of points) if (best === null || Math.abs(point.atMs - atMs) < Math.abs(best.atMs - atMs)) best = point
  return best
}
