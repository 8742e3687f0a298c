/** The ways to count a run's calls, in its own process. Each returns totals for all calls. */
import { execFileSync } from 'node:child_process'
import type { HeapProfiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { getHeapStatistics } from 'node:v8'
import { add, type Counts, functionName } from './counts.ts'

type Meter = (work: () => Promise<void>) => Promise<Counts>

const SAMPLE_BYTES = 4096

/** Valgrind writes the counts when the process ends. It runs the warm-up without instrumentation, which is several times faster. */
const instructions: Meter = async (work) => {
  const instrument = (state: string) => execFileSync('callgrind_control', ['-i', state, String(process.pid)], { stdio: 'ignore' })
  instrument('on')
  await work()
  instrument('off')
  return { pid: process.pid }
}

/** The bytes on V8's heap. The contents of large buffers are not on it. */
const bytes: Meter = async (work) => {
  const before = getHeapStatistics().total_allocated_bytes
  await work()
  return { bytes: getHeapStatistics().total_allocated_bytes - before }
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

export const METERS = { instructions, bytes, allocators }
