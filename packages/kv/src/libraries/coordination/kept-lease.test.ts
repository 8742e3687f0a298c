import { BalsaError } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { OneLog, Process } from './contenders.test-support.js'
import { KeptLease } from './kept-lease.js'

async function setup(ttlMs = 3000, rate = 1) {
  const log = new OneLog()
  const process = new Process(log, rate)
  const lease = await log.run(KeptLease.grant(process, ttlMs, {}))
  const existsInCluster = (): boolean => log.machine.query({ type: 'lease', lease: lease.id, withKeys: false, keysFrom: '' }).lease !== null
  return { log, process, lease, existsInCluster }
}

const codeOf = (reason: unknown): unknown => (reason instanceof BalsaError ? reason.code : reason)

describe('a lease', () => {
  it('renews a lease until it is released, and then revokes it', async () => {
    const { log, lease, existsInCluster } = await setup()
    await log.pass(60_000)
    expect([lease.signal.aborted, existsInCluster()]).toEqual([false, true])
    expect(lease.remainingMs).toBeGreaterThan(1500)
    const releasing = lease.release()
    expect([lease.signal.aborted, codeOf(lease.signal.reason), lease.remainingMs]).toEqual([true, 'LEASE_LOST', 0])
    expect(lease.release()).toBe(releasing)
    await log.run(releasing)
    expect(existsInCluster()).toBe(false)
  })

  for (const fault of ['silent', 'refuses'] as const) {
    for (const rate of [0.95, 1, 1.05]) {
      it(`aborts a lease's signal before the cluster can expire it (fault: ${fault}, clock rate: ${rate})`, async () => {
        const { log, lease, existsInCluster } = await setup(3000, rate)
        await log.pass(2500)
        log.fault = fault
        await log.until(() => lease.signal.aborted, 4000)
        log.fault = null
        await log.pass(0)
        expect(existsInCluster()).toBe(true)
        expect(codeOf(lease.signal.reason)).toBe('LEASE_LOST')
      })
    }
  }

  it('keeps a lease alive through short outages', async () => {
    const { log, lease } = await setup()
    for (let round = 0; round < 5; round++) {
      log.fault = round % 2 === 0 ? 'silent' : 'refuses'
      await log.pass(1200)
      log.fault = null
      await log.pass(4000)
    }
    expect(lease.signal.aborted).toBe(false)
  })

  it('reports a lost lease right after a process pause, before any timer has run', async () => {
    const { log, process, lease } = await setup()
    process.pause()
    await log.pass(10_000)
    expect(lease.signal.aborted).toBe(false)
    expect(lease.remainingMs).toBe(0)
    expect(lease.signal.aborted).toBe(true)
    process.resume()
    await log.pass(1000)
    expect(lease.remainingMs).toBe(0)
  })

  it("aborts a lease's signal soon after another client revokes it, and at once when the store closes", async () => {
    const { log, process, lease } = await setup()
    const other = new Process(log)
    await log.run(other.store.revokeLease(lease.id))
    await log.until(() => lease.signal.aborted, 1500)
    const second = await log.run(process.store.lease(3000))
    const closing = process.store.close()
    expect([second.signal.aborted, codeOf(second.signal.reason)]).toEqual([true, 'LEASE_LOST'])
    await log.run(closing)
    await log.run(second.release())
  })
})
