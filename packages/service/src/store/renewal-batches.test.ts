import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { ServiceCluster } from '../service-cluster.test-support.js'
import type { ClientCommand } from './member-store.js'
import { RenewalBatches } from './renewal-batches.js'

it('batches lease renewals into less than a third of the fsyncs and messages of as many puts', async () => {
  const cluster = await ServiceCluster.start()
  const { store } = cluster.withRole('follower').service
  await cluster.run(store.execute({ type: 'leaseGrant', stamp: null, lease: 1n, ttlMs: 5000 }, cluster.deadline))
  const costOf = async (command: ClientCommand) => {
    let fsyncs = 0
    for (const { fileSystem } of cluster.members)
      fileSystem.beforeSync = async () => {
        fsyncs++
      }
    const { sent } = cluster.network.counters()
    const calls = []
    for (let count = 0; count < 200; count++) {
      calls.push(store.execute(command, cluster.deadline))
      await cluster.clock.advanceAsync(1)
    }
    const results = await cluster.run(Promise.all(calls))
    return { results, fsyncs, messages: cluster.network.counters().sent - sent }
  }
  const puts = await costOf({ type: 'put', stamp: null, key: Uint8Array.of(1), value: Uint8Array.of(1) })
  const renewals = await costOf({ type: 'leaseKeepAlive', stamp: null, lease: 1n })
  for (const result of renewals.results) expect(result).toMatchObject({ type: 'leaseKept', ttlMs: 5000 })
  expect(renewals.fsyncs).toBeLessThan(puts.fsyncs / 3)
  expect(renewals.messages).toBeLessThan(puts.messages / 3)
})

it('does not delay a single renewal, and waits at most 20 ms behind a stuck renewal', async () => {
  const clock = new ManualClock(0)
  const sent: { atMs: number; batch: readonly string[] }[] = []
  const batches = new RenewalBatches<string>(clock, (batch) => {
    sent.push({ atMs: clock.now(), batch })
    return batch.includes('stuck') ? new Promise(() => {}) : Promise.reject(new Error('refused'))
  })
  batches.add('lone')
  await clock.advanceAsync(1)
  for (const renewal of ['stuck', 'second', 'third']) batches.add(renewal)
  await clock.advanceAsync(100)
  expect(sent).toEqual([
    { atMs: 0, batch: ['lone'] },
    { atMs: 1, batch: ['stuck'] },
    { atMs: 21, batch: ['second', 'third'] },
  ])
})

it('collects a steady stream for 20 ms at a time, and sends the rest soon after it ends', async () => {
  const clock = new ManualClock(0)
  const sentAtMs: number[] = []
  const send = (): Promise<void> => {
    sentAtMs.push(clock.now())
    return new Promise((resolve) => void clock.setTimer(1.5, resolve))
  }
  const batches = new RenewalBatches<number>(clock, send, 3)
  for (let count = 0; count < 25; count++) {
    batches.add(count)
    await clock.advanceAsync(1)
  }
  await clock.advanceAsync(100)
  expect(sentAtMs).toEqual([0, 21, 28.5])
})
