/** How many groups a host takes by default. Beyond what its process can hold, it would lose the groups that it has, at every start. */
import { readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'

/** Every group costs heartbeats, even if it is idle. */
const MAX_GROUPS = 2000
/** For the runtime, the list of groups and the connections between the hosts. */
const HOST_DESCRIPTORS = 64
/** A group keeps three open, and more while it starts a log segment or takes a snapshot. */
const GROUP_DESCRIPTORS = 4
const GROUP_HEAP_BYTES = 1024 * 1024

function descriptorLimit(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? Infinity)
  } catch {
    // Only Linux has that file.
    return Infinity
  }
}

export function defaultMaxGroups(descriptors = descriptorLimit(), heapBytes = getHeapStatistics().heap_size_limit): number {
  const fitting = Math.min((descriptors - HOST_DESCRIPTORS) / GROUP_DESCRIPTORS, heapBytes / GROUP_HEAP_BYTES)
  return Math.max(1, Math.min(MAX_GROUPS, Math.floor(fitting)))
}
