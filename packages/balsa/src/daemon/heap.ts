import { availableParallelism } from 'node:os'
import { setFlagsFromString } from 'node:v8'

const GROWING = '--heap-growing-percent'
const PARALLEL = '--parallel-scavenge'

/**
 * How far the old generation may grow beyond its live size before a full collection, in percent. V8 picks 30 to 300 by itself. A member's
 * live heap is small, because its data is off-heap, so dead buffers would trigger several full collections a second.
 */
const GROWTH_PERCENT = 400

/**
 * With this many cores or fewer, parallel scavenging is disabled, because the main thread would wait for its helper threads to be
 * scheduled. A single thread was faster when measured with three members on two cores.
 */
const FEW_CORES = 2

/**
 * V8 features to disable. The memory reducer collects unused hidden classes when the process is idle, which deoptimizes the code that
 * relies on them. Bytecode flushing discards rarely called functions, such as those of an election. With both enabled, throughput fell to
 * 60 to 80% for the first seconds after a pause.
 */
const DISABLED_FLAGS = ['--memory-reducer', '--flush-bytecode']

/**
 * The size of a buffer that is allocated once, and never touched, to raise glibc's trim threshold. By default glibc returns free heap
 * memory above 128 KiB to the system, so later buffers cause page faults. Freeing an mmapped chunk of up to 32 MiB raises the threshold to
 * twice the chunk's size (see M_MMAP_THRESHOLD in mallopt(3)).
 */
const FREED_CHUNK_BYTES: number = 31 * 1024 * 1024

/** Flags for V8 14 (Node.js 26). A later release may lack some of them, and would print an error. */
const V8_14_FLAGS = [
  // Otherwise every 64 MiB of new buffers trigger a full collection, although a scavenge would free the dead ones.
  '--external-memory-accounted-in-global-limit',
  // Optimize sooner. Most functions run once for a request, so at moderate rates they would stay slow for a long time.
  // Maglev's own threshold keeps its default: a lower one leaves more memory in the malloc arenas of V8's compiler threads.
  '--minimum-invocations-after-ic-update=100',
  '--invocation-count-for-turbofan=1500',
]

/** The V8 flags to set, leaving out those that the command line already sets. */
export function heapFlags(execArgv: readonly string[], cores: number, v8Major: number): readonly string[] {
  const chosen = execArgv.map((argument) => argument.replaceAll('_', '-').replace(/^--no-?/, '--'))
  const isFree = (flag: string): boolean => !chosen.some((argument) => argument.startsWith(flag))
  const flags: string[] = []
  if (isFree(GROWING)) flags.push(`${GROWING}=${GROWTH_PERCENT}`)
  if (cores <= FEW_CORES && isFree(PARALLEL)) flags.push('--no-parallel-scavenge')
  if (v8Major === 14) flags.push(...V8_14_FLAGS.filter((flag) => isFree(flag.replace(/=.*/, ''))))
  return [...flags, ...DISABLED_FLAGS.filter(isFree).map((flag) => flag.replace('--', '--no-'))]
}

/** Tunes V8 and malloc for fewer GC pauses and page faults. This affects the whole process, so the library never calls it. */
export function tuneHeap(): void {
  for (const flag of heapFlags(process.execArgv, availableParallelism(), Number.parseInt(process.versions.v8, 10))) setFlagsFromString(flag)
  // The buffer is unreferenced, so the first young-generation collection frees it.
  Buffer.allocUnsafeSlow(FREED_CHUNK_BYTES)
}
