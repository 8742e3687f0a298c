/** A client that was frozen for longer than its session lasts, while its connection died. */
import { Client } from '@balsa/client'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { type Clock, crc32 } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const SESSION_TTL_MS = 3000

/** `stopped`: the process does not run. `suspended`: its monotonic clock stands still too. */
async function freezable(kind: 'stopped' | 'suspended') {
  const cluster = await ServiceCluster.start([1, 2, 3].map(() => MAX_CLUSTER_VERSION))
  const base = cluster.clock
  const state = { due: null as (() => void)[] | null, lostMs: 0, generation: 0 }
  const clock: Clock = {
    now: () => base.now() - state.lostMs,
    wallMs: () => base.now(),
    setTimer(delayMs, callback) {
      let isCancelled = false
      const fire = () => isCancelled || callback()
      base.setTimer(delayMs, () => (state.due === null ? fire() : state.due.push(fire)))
      return { cancel: () => void (isCancelled = true) }
    },
    defer: (callback) => base.defer(callback),
  }
  const dialer: Dialer = {
    dial(endpoint, handlers) {
      const { generation } = state
      const connection = cluster.streams.dialer().dial(endpoint, handlers)
      return {
        write: (bytes) => {
          if (generation === state.generation) connection.write(bytes)
        },
        bufferedBytes: 0,
        close: () => connection.close(),
      }
    },
  }
  const endpoints = cluster.members.map(({ replica }) => `client:${replica.id}`)
  const store = Client.open({ endpoints, dialer, clock, random: cluster.random, crc32, sessionTtlMs: SESSION_TTL_MS })
  /** Returns the function that runs the timers that came due. */
  async function freeze(ms: number) {
    const due: (() => void)[] = (state.due = [])
    state.generation += 1
    await base.advanceAsync(ms)
    if (kind === 'suspended') state.lostMs += ms
    state.due = null
    return () => due.forEach((fire) => fire())
  }
  return { cluster, store, freeze }
}

it.each([
  ['stopped', 3 * SESSION_TTL_MS],
  ['stopped', 0.9 * SESSION_TTL_MS],
  ['suspended', 3 * SESSION_TTL_MS],
] as const)('the first writes succeed, once and in order, after the client was %s for %i ms', async (kind, ms) => {
  const { cluster, store, freeze } = await freezable(kind)
  expect(await cluster.run(store.increment('n'))).toBe(1)
  const runTimers = await freeze(ms)
  const writes = Promise.all([store.increment('n'), store.increment('n')])
  runTimers()
  expect(await cluster.run(writes)).toEqual([2, 3])
})
