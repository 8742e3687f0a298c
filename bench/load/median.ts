/** For an even number of values, returns the mean of the middle two. */
export function median(values: readonly number[]) {
  const sorted = [...values].sort((a, b) => a - b)
  const at = (place: number) => sorted[Math.floor(place)] ?? Number.NaN
  return (at((values.length - 1) / 2) + at(values.length / 2)) / 2
}

/** Formats the median of the turns' ratios, with their range. */
export const withRange = (ratios: readonly number[]) =>
  `${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)}-${Math.max(...ratios).toFixed(2)})`

/** Summarizes one ratio for each workload. */
export function summary(ratios: readonly number[]) {
  const mean = Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length)
  return `geometric mean ${mean.toFixed(2)}, worst workload ${Math.min(...ratios).toFixed(2)}`
}
