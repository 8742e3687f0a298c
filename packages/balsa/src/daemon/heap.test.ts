import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { heapFlags } from './heap.js'

const KEEPING = ['--no-memory-reducer', '--no-flush-bytecode']

it('raises the heap growth limit, unless the command line sets it', () => {
  expect(heapFlags([], 8, 15)).toEqual(['--heap-growing-percent=400', ...KEEPING])
  expect(heapFlags(['--max-old-space-size=100', '--trace-gc'], 8, 15)).toEqual(['--heap-growing-percent=400', ...KEEPING])
  expect(heapFlags(['--trace-gc', '--heap-growing-percent=50'], 8, 15)).toEqual(KEEPING)
  expect(heapFlags(['--heap_growing_percent=50'], 8, 15)).toEqual(KEEPING)
})

it('disables parallel scavenging on few cores, unless the command line sets it', () => {
  expect(heapFlags([], 2, 15)).toEqual(['--heap-growing-percent=400', '--no-parallel-scavenge', ...KEEPING])
  for (const chosen of ['--parallel-scavenge', '--no-parallel-scavenge', '--noparallel_scavenge', '--no_parallel_scavenge'])
    expect(heapFlags([chosen], 1, 15), chosen).toEqual(['--heap-growing-percent=400', ...KEEPING])
})

it('disables the memory reducer and bytecode flushing, unless the command line sets them', () => {
  expect(heapFlags(['--memory-reducer', '--flush_bytecode'], 8, 15)).toEqual(['--heap-growing-percent=400'])
})

it('tunes the collection of buffers and the optimizer only in V8 14, unless the command line does', () => {
  const [buffers, optimizer] = ['--external-memory-accounted-in-global-limit', '--invocation-count-for-turbofan=1500']
  expect(heapFlags([], 8, 14)).toEqual(expect.arrayContaining([buffers, optimizer]))
  expect(heapFlags([], 8, 15)).toEqual(['--heap-growing-percent=400', ...KEEPING])
  expect(heapFlags(['--no-external-memory-accounted-in-global-limit'], 8, 14)).not.toContain(buffers)
  expect(heapFlags(['--invocation-count-for-turbofan=9'], 8, 14)).not.toContain(optimizer)
})

it('sets only flags that this release of Node.js knows, with which scavenges free most dead buffers', () => {
  const v8Major = Number.parseInt(process.versions.v8, 10)
  const flags = heapFlags([], 1, v8Major)
  const program = `
    for (const flag of ${JSON.stringify(flags)}) v8.setFlagsFromString(flag)
    // V8's limit for buffers grows with the live heap, so hold about as much as a member does.
    globalThis.live = Array.from({ length: 600_000 }, (_, at) => ({ at }))
    const profiler = new v8.GCProfiler()
    profiler.start()
    let left = 5000
    const allocate = () => {
      Buffer.allocUnsafeSlow(100_000)
      if (--left > 0) setImmediate(allocate)
      else console.log(profiler.stop().statistics.map(({ gcType }) => gcType).join())
    }
    allocate()`
  const { stdout, stderr } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8' })
  expect(stderr).toBe('')
  const count = (type: string): number => stdout.split(type).length - 1
  // Later releases get no flag for it.
  if (v8Major === 14) expect(count('Scavenge')).toBeGreaterThan(2 * count('MarkSweepCompact'))
})
