/**
 * The first of so many places at which `isReached` holds; it holds at all behind that. The writer thread runs this from its text: it knows
 * nothing but its arguments.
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
