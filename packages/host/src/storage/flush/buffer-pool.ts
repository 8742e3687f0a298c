/**
 * Memory that is used again when nobody needs it: that of slabs, and of values that are put again and again while they grow, as the blocks
 * of the history are. Left to the garbage collector, so many bytes would make it collect everything every two seconds under load. So it is
 * counted who needs a piece: whoever writes to it, and each slab that has a value in it. One that is kept for readers counts for ever, and
 * its pieces are not used again.
 */
const users = new WeakMap<ArrayBufferLike, number>()
/** By length. */
const spare = new Map<number, Uint8Array[]>()

/** Memory whose content does not matter yet. What was pooled as `old` is not written any more, though it may be read. */
export function acquire(bytes: number, old?: Uint8Array): Uint8Array {
  const pooled = spare.get(bytes)?.pop() ?? new Uint8Array(bytes)
  users.set(pooled.buffer, 1)
  if (old !== undefined) release([old.buffer])
  return pooled
}

export const isPooled = ({ buffer }: Uint8Array): boolean => users.has(buffer)

export function hold(buffer: ArrayBufferLike): void {
  users.set(buffer, (users.get(buffer) ?? 0) + 1)
}

/** Ends a use of each. What was not pooled is passed over. */
export function release(buffers: Iterable<ArrayBufferLike>): void {
  for (const buffer of buffers) {
    const count = users.get(buffer)
    if (count === undefined) continue
    if (count > 1) {
      users.set(buffer, count - 1)
      continue
    }
    users.delete(buffer)
    const others = spare.get(buffer.byteLength)
    if (others === undefined) spare.set(buffer.byteLength, [new Uint8Array(buffer)])
    else others.push(new Uint8Array(buffer))
  }
}

/** What nobody has taken since is left to the garbage collector. */
export function trimPool(): void {
  spare.clear()
}
