// @ts-check

/** For an even number of values, returns the mean of the middle two. @param {readonly number[]} values */
export function median(values) {
  const sorted = [...values].sort((a, b) => a - b)
  const at = (/** @type {number} */ place) => sorted[Math.floor(place)] ?? Number.NaN
  return (at((values.length - 1) / 2) + at(values.length / 2)) / 2
}
