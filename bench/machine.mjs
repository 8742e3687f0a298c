// @ts-check
/**
 * Measures the machine's current memory latency and arithmetic throughput, without any Balsa code. Other tenants of a host compete for
 * cache and hyperthreads, which steal time does not show. `bench:store` prints this to distinguish a slow machine from a slow build.
 */
import { median } from './load/median.mjs'

const MIB = 1024 * 1024
const STEPS = 500_000
const ROUNDS = 5

/** Returns the median time per step, in ns. @param {(steps: number) => number} work @param {number} steps */
function timed(work, steps) {
  const times = Array.from({ length: ROUNDS }, () => {
    const began = performance.now()
    // Use the result, so that the compiler cannot eliminate the work.
    if (!Number.isInteger(work(steps))) throw new Error('the work has no result')
    return ((performance.now() - began) * 1e6) / steps
  })
  return median(times)
}

/** Returns the latency of a random read in a buffer. Each address depends on the previous read. @param {number} mib A power of two. */
function memoryNs(mib) {
  const words = new Int32Array((mib * MIB) / 4).fill(1)
  const shift = Math.clz32(words.length) + 1
  let state = 1
  return timed((steps) => {
    let now = state
    for (let step = 0; step < steps; step++) now = (Math.imul(now, 1_664_525) + (words[now >>> shift] ?? 0)) | 0
    state = now
    return now
  }, STEPS).toFixed(0)
}

/** Four independent sums, which a core can execute in parallel. @param {number} steps */
function arithmetic(steps) {
  let a = 1
  let b = 2
  let c = 3
  let d = 4
  for (let step = 0; step < steps; step++) {
    a = ((a ^ step) + 1) | 0
    b = ((b ^ step) + 3) | 0
    c = ((c ^ step) + 5) | 0
    d = ((d ^ step) + 7) | 0
  }
  return a ^ b ^ c ^ d
}

console.log(
  `  machine  a random read of memory takes ${memoryNs(8)} ns in 8 MiB, ${memoryNs(1024)} ns in 1 GiB; ` +
    `a step of arithmetic ${timed(arithmetic, 100 * STEPS).toFixed(2)} ns`,
)
