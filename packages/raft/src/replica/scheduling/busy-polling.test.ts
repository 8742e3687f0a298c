import { describe, expect, it } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'
import { BusyPolling } from './busy-polling.js'

/** Simulates one read, and returns whether the process polled for its response. */
function read(polling: BusyPolling, fromMs: number, tookMs: number): boolean {
  const shouldPoll = polling.shouldPoll(1, fromMs)
  polling.shouldPoll(0, fromMs + tookMs)
  return shouldPoll
}

describe('BusyPolling', () => {
  it('polls for a single pending read if the previous read was fast', () => {
    const polling = new BusyPolling()
    expect(read(polling, 0, 0.2)).toBe(false)
    expect(read(polling, 1, 0.2)).toBe(true)
    expect(read(polling, 2, 0.2)).toBe(true)
  })

  it('stops polling when peers respond slowly', () => {
    const polling = new BusyPolling()
    read(polling, 0, 0.2)
    expect(read(polling, 1, 2)).toBe(true)
    expect(read(polling, 4, 2)).toBe(false)
    expect(read(polling, 7, 2)).toBe(false)
  })

  it('stops polling when the response is late', () => {
    const polling = new BusyPolling()
    read(polling, 0, 0.2)
    expect(polling.shouldPoll(1, 1)).toBe(true)
    expect(polling.shouldPoll(1, 1.4)).toBe(true)
    expect(polling.shouldPoll(1, 1.6)).toBe(false)
  })

  it('does not poll for concurrent reads', () => {
    const polling = new BusyPolling()
    read(polling, 0, 0.2)
    expect(polling.shouldPoll(2, 1)).toBe(false)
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
