import { describe, expect, it } from 'vitest'
import {
  asIndex,
  asMemberId,
  type Configuration,
  type EventOf,
  foundingConfiguration,
  type LogIndex,
  ManualClock,
  type ReplicaEventType,
} from '../index.js'
import { watchDirectory, watchRemoval } from './watches.js'

const id = asMemberId(0xabc)

describe('watchDirectory', () => {
  it('reports a removed directory exactly once, even if nothing is written, and ignores read errors', async () => {
    const clock = new ManualClock()
    let exists = () => Promise.resolve(true)
    let reports = 0
    watchDirectory({ exists: () => exists() }, '/data', { clock }, () => reports++)
    await clock.advanceAsync(3000)
    exists = () => Promise.reject(new Error('EIO'))
    await clock.advanceAsync(3000)
    expect(reports).toBe(0)
    exists = () => Promise.resolve(false)
    await clock.advanceAsync(3000)
    expect(reports).toBe(1)
  })
})

describe('watchRemoval', () => {
  it("reports the member's removal only once it is committed, and not if the entry is truncated", () => {
    const listeners = new Map<string, Set<(event: never) => void>>()
    let commitIndex = asIndex(0)
    const replica = {
      id,
      status: () => ({ commitIndex }) as never,
      on: <T extends ReplicaEventType>(type: T, listener: (event: EventOf<T>) => void): Disposable => {
        const set = listeners.get(type) ?? new Set()
        listeners.set(type, set)
        set.add(listener)
        return { [Symbol.dispose]: () => void set.delete(listener) }
      },
    }
    const emit = (event: { readonly type: string; readonly index: LogIndex; readonly configuration?: Configuration }) => {
      for (const listener of [...(listeners.get(event.type) ?? [])]) listener(event as never)
    }
    const clock = new ManualClock()
    let reports = 0
    watchRemoval(replica, clock, 100, () => reports++)
    const membership = (index: number, configuration: Configuration) => emit({ type: 'membership', index: asIndex(index), configuration })
    const without: Configuration = { ...foundingConfiguration([]), removed: [id] }
    membership(5, without)
    membership(4, foundingConfiguration([]))
    commitIndex = asIndex(6)
    emit({ type: 'commit', index: commitIndex })
    expect(clock.pending).toBe(0)
    membership(7, without)
    expect(clock.pending).toBe(0)
    commitIndex = asIndex(7)
    emit({ type: 'commit', index: commitIndex })
    expect(clock.pending).toBe(1)
    clock.advance(100)
    expect(reports).toBe(1)
  })
})
