// @ts-check
/**
 * How quick this machine is right now, without any code of Balsa: the wait for one word of memory, and arithmetic that could keep all units
 * of a core busy. Neighbours on the same host take cache and halves of cores, which no count of stolen time shows. `bench:store` prints
 * this beside its figures, so that a slow hour can be told from a slow build.
 */
import { median } from './load/median.mjs'

const MIB = 1024 * 1024
const STEPS = 500_000
const ROUNDS = 5

/** The median, in ns for a step. @param {(steps: number) => number} work @param {number} steps */
function timed(work, steps) {
  const times = Array.from({ length: ROUNDS }, () => {
    const began = performance.now()
    // Used, or the compiler might leave the work out.
    if (!Number.isInteger(work(steps))) throw new Error('the work has no result')
    return ((performance.now() - began) * 1e6) / steps
  })
  return median(times)
}

/** Each place depends on the word that was read before it, so no two reads overlap. @param {number} mib A power of two. */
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

/** Four sums that do not wait for each other. @param {number} steps */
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
