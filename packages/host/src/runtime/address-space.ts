/** V8 aborts the whole process if a worker cannot reserve its memory, so under `ulimit -v` every thread asks for room before it starts. */
import { readFileSync } from 'node:fs'

const MIB = 1024 * 1024

/** The code range of a small thread. By default each thread reserves over 500 MiB of address space for compiled code. */
export const SMALL_CODE_RANGE_MB = 8

/** The address space that must be free. On Node.js 26 a small thread takes 394 MiB and any other 843, and the heaps need the rest. */
const NEEDED_BYTES = { small: 512 * MIB, default: 1152 * MIB }

/** `starting` counts the caller's other threads of this size that have not reserved their memory yet. */
export function hasRoomForThread(size: keyof typeof NEEDED_BYTES, starting = 0): boolean {
  try {
    const limit = /^Max address space +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? Infinity
    const usedKib = /^VmSize:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? 0
    return Number(limit) - 1024 * Number(usedKib) >= (starting + 1) * NEEDED_BYTES[size]
  } catch {
    return true
  }
}
