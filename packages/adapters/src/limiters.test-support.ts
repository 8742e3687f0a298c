import type { Namespace } from '@balsa/kv'
import { onTestFinished, vi } from 'vitest'
import { ExpressRateLimitStore, type ExpressRateLimitStoreOptions } from './express-rate-limit.js'
import type { TestStore } from '../../node/src/test-store/test-store.js'

export function limiter(store: Namespace, windowMs: number, options?: ExpressRateLimitStoreOptions): ExpressRateLimitStore {
  const limits = new ExpressRateLimitStore(store, { prefix: 'rate-limit/', ...options })
  limits.init({ windowMs })
  return limits
}

export const hit = async (limits: ExpressRateLimitStore, key = 'ann'): Promise<number> => (await limits.increment(key)).totalHits

export const times = <Item>(length: number, create: (at: number) => Item): Item[] => Array.from({ length }, (_, at) => create(at))

export async function entriesDuring(store: TestStore, work: () => Promise<unknown>): Promise<number> {
  const lastIndex = async (): Promise<number> => Number(/^balsa_log_last_index\S* (.*)/m.exec(await store.metrics())?.[1])
  const before = await lastIndex()
  await work()
  return (await lastIndex()) - before
}

/** Stops the adapters' clock and timers for this test. Those of `testStore` are not affected. */
export function fakeTime(): void {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
}

/** Applies the next increment, but holds its response until the returned function is called. */
export function holdIncrement(store: TestStore): () => void {
  let release = (): void => undefined
  const held = new Promise<void>((resolve) => (release = resolve))
  const { increment } = Object.getPrototypeOf(store) as Namespace
  const slowly = async (...given: unknown[]) => (await Promise.all([Reflect.apply(increment, store, given), held]))[0]
  vi.spyOn(store, 'increment').mockImplementationOnce(slowly)
  return release
}
