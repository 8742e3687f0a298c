/**
 * The places of these integers from 0 to 2^52 - 1, by their size; equal ones stay in their order. A radix sort, the lowest digit first:
 * `sort` calls a function for each comparison.
 */
export function radixOrder(numbers: Float64Array): Uint32Array {
  const radix = 2 ** 13
  const { length } = numbers
  let [order, next] = [new Uint32Array(length), new Uint32Array(length)]
  for (let at = 0; at < length; at++) order[at] = at
  const digits = new Uint16Array(length)
  for (let scale = 1; scale < 2 ** 52 && length > 1; scale *= radix) {
    const ends = new Uint32Array(radix)
    for (let at = 0; at < length; at++) {
      const digit = ((numbers[at] as number) / scale) & (radix - 1)
      digits[at] = digit
      ends[digit] = (ends[digit] as number) + 1
    }
    for (let digit = 1; digit < radix; digit++) ends[digit] = (ends[digit] as number) + (ends[digit - 1] as number)
    for (let at = length - 1; at >= 0; at--) {
      const place = order[at] as number
      const digit = digits[place] as number
      const to = (ends[digit] as number) - 1
      ends[digit] = to
      next[to] = place
    }
    ;[order, next] = [next, order]
  }
  return order
}
