/**
 * The first of so many places at which `isReached` holds; it holds at all behind that.
 */
export function firstWhere(length: number, isReached: (at: number) => boolean): number {
  let low = 0
  for (let high = length; low < high; ) {
    const middle = (low + high) >>> 1
    if (isReached(middle)) high = middle
    else low = middle + 1
  }
  return low
}
