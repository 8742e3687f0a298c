/** The ways to count a run's calls, in its own process. Each returns totals for all calls. */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import type { HeapProfiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { getPriority } from 'node:os'
import { GCProfiler, getHeapStatistics } from 'node:v8'
import { add, type Counts, functionName } from './counts.ts'

/** `pids` are the processes that run the members. */
type Meter = (work: () => Promise<void>, pids: readonly number[]) => Promise<Counts>

const SAMPLE_BYTES = 4096

/** The start of the names of valgrind's files. */
export const PROFILE = 'profile'
let profiles = 0

/** Returns the name of valgrind's file as its key. The warm-up runs without instrumentation, which is several times faster. */
const instructions: Meter = async (work) => {
  const control = (option: string) => execFileSync('callgrind_control', [option, String(process.pid)], { stdio: 'ignore' })
  if (profiles === 0) control('--instr=on')
  control('--zero')
  await work()
  control('--dump')
  return { [`${PROFILE}.${++profiles}`]: 1 }
}

/**
 * The growth of V8's heap, plus what the collector has freed. V8's `total_allocated_bytes` can be off by 200 KB. The contents of buffers
 * above 64 bytes are not on the heap.
 */
const bytes: Meter = async (work) => {
  const profiler = new GCProfiler()
  profiler.start()
  const before = getHeapStatistics().used_heap_size
  await work()
  let total = getHeapStatistics().used_heap_size - before
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    total += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
  return { bytes: total }
}

/** Samples the heap's bytes by function. What a built-in function allocates counts for its caller. */
const allocators: Meter = async (work) => {
  const inspector = new Session()
  inspector.connect()
  const collected = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true }
  await inspector.post('HeapProfiler.startSampling', { samplingInterval: SAMPLE_BYTES, ...collected })
  await work()
  const counts: Counts = {}
  function visit({ callFrame, selfSize, children }: HeapProfiler.SamplingHeapProfileNode, caller: string) {
    const name = callFrame.url === '' ? caller : functionName(callFrame.functionName, callFrame.url, callFrame.lineNumber + 1)
    add(counts, name, selfSize)
    for (const child of children) visit(child, name)
  }
  visit((await inspector.post('HeapProfiler.stopSampling')).profile.head, '(no JavaScript caller)')
  return counts
}

const fieldOf = (path: string, name: string) => Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(readFileSync(path, 'utf8'))?.[1])
const threadsOf = (pids: readonly number[]) => pids.flatMap((pid) => readdirSync(`/proc/${pid}/task`))

/** The bytes that the kernel sends to the disk. It sends a whole page for each one that has changed since the last fsync. */
const disk: Meter = async (work) => {
  const written = () => fieldOf('/proc/self/io', 'write_bytes')
  const before = written()
  await work()
  return { bytes: written() - before }
}

/** How often each thread has gone to sleep, and so had to be woken. The threads that share a name count together. */
const wakeUps: Meter = async (work, pids) => {
  const counts: Counts = {}
  function addAll(sign: number) {
    for (const thread of threadsOf(pids)) {
      const name = readFileSync(`/proc/${thread}/comm`, 'utf8').trim()
      add(counts, name, sign * fieldOf(`/proc/${thread}/status`, 'voluntary_ctxt_switches'))
    }
  }
  addAll(-1)
  await work()
  addAll(1)
  return counts
}

/** Marks the counted calls in the output of strace, and returns the members' threads as its keys. */
const systemCalls: Meter = async (work, pids) => {
  getPriority()
  await work()
  getPriority()
  return Object.fromEntries(threadsOf(pids).map((thread) => [thread, 1]))
}

/** What threads ask of the kernel is counted on the real clock, because on virtual time the members share a thread that never sleeps. */
export const METERS = {
  instructions: { count: instructions, isVirtual: true },
  bytes: { count: bytes, isVirtual: true },
  allocators: { count: allocators, isVirtual: true },
  disk: { count: disk, isVirtual: true },
  wakeUps: { count: wakeUps, isVirtual: false },
  systemCalls: { count: systemCalls, isVirtual: false },
}
