const MIB = 1024 * 1024

/** What a member's process needs once its store has filled the caches. bench/memory.ts measures it. */
const NEEDED_BYTES = 512 * MIB

/** Returns a warning if the process's container or service allows less memory than a member needs. */
export function memoryWarning(): string | null {
  // Without a limit, the result is 0, undefined or huge, depending on the runtime. Some runtimes lack the function.
  const limitBytes = process.constrainedMemory?.() || Infinity
  if (limitBytes >= NEEDED_BYTES) return null
  return (
    `this process may use ${Math.floor(limitBytes / MIB)} MiB of memory, and a member needs ${NEEDED_BYTES / MIB} MiB as its store grows; ` +
    "raise the container's memory limit (MemoryMax= in systemd), or the system may kill the process"
  )
}
