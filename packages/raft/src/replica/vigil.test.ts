import { describe, expect, it } from 'vitest'
import { TestReplicas } from './replicas.test-support.js'
import { Vigil } from './vigil.js'

/** One read from its question to its answer: whether the process stayed awake for it. */
function read(vigil: Vigil, fromMs: number, tookMs: number): boolean {
  const isKept = vigil.isKept(1, fromMs)
  vigil.isKept(0, fromMs + tookMs)
  return isKept
}

describe('Vigil', () => {
  it('is kept for a lone read after one that was quick', () => {
    const vigil = new Vigil()
    expect(read(vigil, 0, 0.2)).toBe(false)
    expect(read(vigil, 1, 0.2)).toBe(true)
    expect(read(vigil, 2, 0.2)).toBe(true)
  })

  it('is not kept where peers take long to answer', () => {
    const vigil = new Vigil()
    read(vigil, 0, 0.2)
    expect(read(vigil, 1, 2)).toBe(true)
    expect(read(vigil, 4, 2)).toBe(false)
    expect(read(vigil, 7, 2)).toBe(false)
  })

  it('ends when the answer does not come soon', () => {
    const vigil = new Vigil()
    read(vigil, 0, 0.2)
    expect(vigil.isKept(1, 1)).toBe(true)
    expect(vigil.isKept(1, 1.4)).toBe(true)
    expect(vigil.isKept(1, 1.6)).toBe(false)
  })

  it('is not kept for several', () => {
    const vigil = new Vigil()
    read(vigil, 0, 0.2)
    expect(vigil.isKept(2, 1)).toBe(false)
  })
})

it.each([true, false])('a replica polls for a single read only with busyPolling (%s)', async (busyPolling) => {
  const cluster = await TestReplicas.open(3, { busyPolling })
  cluster.network.conditions = { ...cluster.network.conditions, minDelayMs: 0.1, maxDelayMs: 0.1 }
  let polled = false
  Object.assign(cluster.clock, { stayAwake: () => (polled = true) })
  const { replica } = await cluster.leader()
  for (let count = 0; count < 4; count++) await cluster.run(replica.readIndex())
  expect(polled).toBe(busyPolling)
})
