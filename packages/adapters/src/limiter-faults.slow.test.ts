/**
 * Limiters on several instances, with slow links, lost responses and crashes, in virtual time. Each step makes a call, delivers a request
 * or a response, lets time pass, or crashes an instance.
 */
import { setImmediate } from 'node:timers/promises'
import type { Namespace, Transaction, WithTtl } from '@balsa/kv'
import { SeededRandom } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import type { TestStore } from '../../node/src/test-store/test-store.js'
import { openStore, recordWarnings } from './adapters.test-support.js'
import { fakeTime, hit, limiter } from './limiters.test-support.js'

const seed = Number(process.env['BALSA_SEED'] ?? 1)
const WINDOW_MS = 10_000
const STEPS = 2000
const KEY = 'ann'
/** A link adds its write's number times this to each count, so that a hit's count shows which write has counted it. */
const WRITE_TAG = 100_000

/** One life of the counter's key. */
interface Window {
  readonly createRevision: number
  /** The hits that have their count and have not been given back. */
  readonly hits: Set<Call>
  /** The refunds that it took for hits of other windows. As with Redis, each makes room for one more hit. */
  lateRefunds: number
  /** The first step whose hits are too late for it, because its time had run out. */
  expiredAt: number
}

interface Call {
  readonly type: 'hit' | 'refund' | 'reset' | 'read'
  readonly step: number
  /** For a hit, the window that counted it. For a refund, that of its hit. */
  window?: Window | undefined
  count?: number
  exactCount?: number
}

/** The store, and the life of the counter in it. */
class World {
  readonly store: TestStore
  readonly keys: Namespace
  readonly random = new SeededRandom(seed)
  readonly failures: string[] = []
  readonly totals = { hits: 0, writes: 0, windows: 0 }
  window: Window | undefined
  step = 0

  constructor(store: TestStore) {
    this.store = store
    this.keys = store.namespace('rate-limit/')
  }

  check(isRight: boolean, failure: string): void {
    if (!isRight) this.failures.push(`step ${this.step}: ${failure}`)
  }

  async observe(): Promise<void> {
    const createRevision = (await this.keys.get(KEY))?.createRevision
    if (createRevision === this.window?.createRevision) return
    this.window = createRevision === undefined ? undefined : { createRevision, hits: new Set(), lateRefunds: 0, expiredAt: Infinity }
    if (this.window !== undefined) this.totals.windows++
  }

  async pass(ms: number): Promise<void> {
    const before = this.window
    vi.advanceTimersByTime(ms)
    await this.store.advance(ms)
    await this.observe()
    if (before !== undefined && this.window === undefined) before.expiredAt = this.step
  }
}

class Instance {
  readonly requests: (() => Promise<void>)[] = []
  readonly responses: (() => void)[] = []
  readonly blockSize: number
  readonly #world: World
  readonly #keys: Namespace
  readonly #limits: ReturnType<typeof limiter>
  /** The calls that the store has not applied yet, in call order. With blocks, only the refunds. */
  readonly #unapplied: Call[] = []
  readonly #counted: Call[] = []
  /** The writes of hits: the window that each reached, and the step in which it was sent. */
  readonly #writes: { window?: Window | undefined; readonly sentAt: number }[] = []
  /** The windows of the hits that a block has taken back since the last hit. */
  readonly #refundedInMemory: (Window | undefined)[] = []
  readonly #resets: number[] = []
  #isStarted = false

  constructor(world: World, blockSize: number) {
    this.#world = world
    this.blockSize = blockSize
    const { keys } = world
    this.#keys = {
      increment: (key: string, by: number) => this.#increment(key, by),
      getWithTtl: (key: string) => this.#send(() => (this.#applied('read'), keys.getWithTtl(key))),
      transaction: (transaction: Transaction) =>
        this.#send(() => {
          // The limiter's other transactions have a condition.
          if (transaction.compare === undefined) this.#applied('reset')
          return keys.transaction(transaction)
        }),
    } as unknown as Namespace
    this.#limits = limiter({ namespace: () => this.#keys } as unknown as Namespace, WINDOW_MS, { blockSize })
  }

  /** Exchanges the limiter's first calls, which record its window. */
  async start(): Promise<this> {
    this.read()
    while (this.requests.length > 0) {
      await this.requests.shift()?.()
      this.responses.shift()?.()
      await setImmediate()
    }
    this.#isStarted = true
    return this
  }

  hit(): void {
    const call = this.#note({ type: 'hit', step: this.#world.step })
    hit(this.#limits)
      .then((count) => this.#checkCount(call, count))
      .catch(() => undefined)
  }

  /** Gives back one of this instance's latest hits, as `skipSuccessfulRequests` and `skipFailedRequests` do. */
  refund(): void {
    const [refunded] = this.#counted.splice(-1 - this.#world.random.int(3), 1)
    if (refunded === undefined) return
    refunded.window?.hits.delete(refunded)
    const queued = this.requests.length
    void this.#limits.decrement(KEY)
    if (this.requests.length > queued) this.#unapplied.push({ type: 'refund', step: this.#world.step, window: refunded.window })
    else this.#refundedInMemory.push(refunded.window)
  }

  reset(): void {
    this.#note({ type: 'reset', step: this.#world.step })
    this.#resets.push(this.#world.step)
    void this.#limits.resetKey(KEY)
  }

  read(): void {
    this.#note({ type: 'read', step: this.#world.step })
    this.#limits.get(KEY).catch(() => undefined)
  }

  #note(call: Call): Call {
    if (this.blockSize <= 1) this.#unapplied.push(call)
    return call
  }

  #applied(type: Call['type']): Call | undefined {
    if (this.blockSize > 1 && type !== 'refund') return undefined
    const call = this.#unapplied.shift()
    this.#world.check(call?.type === type, `the store got a ${type}, but the next call was a ${call?.type}`)
    return call
  }

  #increment(key: string, by: number): Promise<WithTtl<number>> {
    const world = this.#world
    const write = { sentAt: world.step }
    const tag = by > 0 ? WRITE_TAG * this.#writes.push(write) : 0
    return this.#send(async () => {
      const counted = await world.keys.increment(key, by, { windowMs: WINDOW_MS })
      await world.observe()
      const { window } = Object.assign(write, { window: world.window })
      if (by < 0 && this.#applied('refund')?.window !== window && window !== undefined) window.lateRefunds++
      for (let at = 1; at <= by; at++) Object.assign(this.#applied('hit') ?? {}, { exactCount: Math.max(1, counted.value - by + at) })
      if (by > 0) world.totals.writes++
      return { ...counted, value: tag + counted.value }
    })
  }

  #send<Result>(apply: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.requests.push(async () => {
        const result = await apply()
        await this.#world.observe()
        const isLost = this.#isStarted && this.#world.random.bool(0.02)
        this.responses.push(() => (isLost ? reject(new Error('lost response')) : resolve(result)))
      })
    })
  }

  #checkCount(call: Call, tagged: number): void {
    const world = this.#world
    const write = Math.round(tagged / WRITE_TAG)
    const count = Math.max(1, tagged - write * WRITE_TAG)
    const { window, sentAt } = this.#writes[write - 1] ?? { sentAt: 0 }
    world.totals.hits++
    if (this.blockSize <= 1) world.check(count === call.exactCount, `a hit got ${count}, and not ${call.exactCount}`)
    if (window === undefined) return world.check(false, 'a hit was never counted')
    world.check(call.step < window.expiredAt, 'a hit was counted in a window that had ended before it')
    world.check(!this.#resets.some((step) => sentAt < step && step < call.step), "a hit was counted before its instance's reset")
    window.lateRefunds += this.#refundedInMemory.splice(0).filter((other) => other !== window).length
    window.hits.add(Object.assign(call, { window, count }))
    this.#counted.push(call)
    // A limiter admits the hits whose count is at most its limit. This checks every limit, as a function might compute it.
    const counts = [...window.hits].map((each) => each.count ?? 0).sort((a, b) => a - b)
    const limit = counts.find((each, at) => at + 1 > each + window.lateRefunds)
    world.check(limit === undefined, `a limit of ${limit} admits too many of the counts ${counts.join()}`)
  }
}

async function takeStep(world: World, instances: Instance[]): Promise<void> {
  const { random } = world
  const instance = random.pick(instances)
  const choice = random.int(100)
  if (choice < 22) instance.hit()
  else if (choice < 51) await instance.requests.shift()?.()
  else if (choice < 80) instance.responses.shift()?.()
  else if (choice < 88) instance.refund()
  else if (choice < 92) instance.read()
  else if (choice < 97) await world.pass(random.int(WINDOW_MS / 4))
  else if (choice < 99) instance.reset()
  else {
    // The store may still apply what the crashed instance had sent.
    for (const request of instance.requests.slice(0, random.int(3))) await request()
    instances[instances.indexOf(instance)] = await new Instance(world, instance.blockSize).start()
  }
  await setImmediate()
}

it.each([
  ['without blocks', [1, 1, 1]],
  ['with blocks', [4, 4]],
  ['in a mixed deployment', [3, 10, 1, 1]],
])(`no limiter admits too many %s, and counts without blocks are exact (replay with BALSA_SEED=${seed})`, async (_, blockSizes) => {
  const world = new World(await openStore())
  recordWarnings()
  fakeTime()
  const instances = []
  for (const blockSize of blockSizes) instances.push(await new Instance(world, blockSize).start())
  while (++world.step <= STEPS && world.failures.length === 0) await takeStep(world, instances)
  expect(world.failures).toEqual([])
  expect(world.totals.windows).toBeGreaterThan(10)
  expect(world.totals.hits).toBeGreaterThan(world.totals.writes)
})
