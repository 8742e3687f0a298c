import { expect, it } from 'vitest'
import { heapFlags } from './heap.js'

const KEEPING = ['--no-memory-reducer', '--no-flush-bytecode']

it('raises the heap growth limit, unless the command line sets it', () => {
  expect(heapFlags([], 8)).toEqual(['--heap-growing-percent=400', ...KEEPING])
  expect(heapFlags(['--max-old-space-size=100', '--trace-gc'], 8)).toEqual(['--heap-growing-percent=400', ...KEEPING])
  expect(heapFlags(['--trace-gc', '--heap-growing-percent=50'], 8)).toEqual(KEEPING)
  expect(heapFlags(['--heap_growing_percent=50'], 8)).toEqual(KEEPING)
})

it('disables parallel scavenging on few cores, unless the command line sets it', () => {
  expect(heapFlags([], 2)).toEqual(['--heap-growing-percent=400', '--no-parallel-scavenge', ...KEEPING])
  for (const chosen of ['--parallel-scavenge', '--no-parallel-scavenge', '--noparallel_scavenge', '--no_parallel_scavenge'])
    expect(heapFlags([chosen], 1), chosen).toEqual(['--heap-growing-percent=400', ...KEEPING])
})

it('disables the memory reducer and bytecode flushing, unless the command line sets them', () => {
  expect(heapFlags(['--memory-reducer', '--flush_bytecode'], 8)).toEqual(['--heap-growing-percent=400'])
})
