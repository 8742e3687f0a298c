import { BalsaError } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
import { refusalError } from '../../model/refusal-error.js'
import { encodeCommand } from '../../model/command.js'
import { OneLog, Process } from './contenders.test-support.js'
import { Coordinator } from './coordinator.js'
import type { Held, Lead, Leadership } from './types.js'

class Contender extends Process {
  readonly coordinator = new Coordinator(this)
}

const codeOf = (reason: unknown): unknown => (reason instanceof BalsaError ? reason.code : reason)
const rejected = (work: Promise<unknown>): Promise<unknown> => work.then(() => 'resolved', codeOf)
const untilTold = ({ signal }: Lead): Promise<void> => new Promise((resolve) => signal.addEventListener('abort', () => resolve()))

function setup(count: number) {
  const log = new OneLog()
  return { log, contenders: Array.from({ length: count }, () => new Contender(log)) }
}

/** The first n contenders. */
function pair(contenders: readonly Contender[]): readonly [Contender, Contender] {
  const [first, second] = contenders
  if (first === undefined || second === undefined) throw new Error('two are needed')
  return [first, second]
}

function refuseOnce({ store }: Contender, call: 'range' | 'revokeLease'): void {
  vi.spyOn(store, call).mockRejectedValueOnce(new BalsaError('OVERLOADED', 'too many calls'))
}

describe('a lock', () => {
  it('is held by one at a time, in the order of arrival, and wakes one waiter alone', async () => {
    const { log, contenders } = setup(8)
    const order: number[] = []
    const tokens: number[] = []
    const held: Held[] = []
    for (const [at, { coordinator }] of contenders.entries()) {
      void coordinator.lock('jobs').then((each) => {
        order.push(at)
        tokens.push(each.fencingToken)
        held.push(each)
      })
      await log.pass(100)
    }
    const ranges = (): number => contenders.reduce((sum, each) => sum + each.ranges, 0)
    for (let turn = 0; turn < contenders.length; turn++) {
      await log.until(() => held.length === turn + 1)
      expect(log.keys('jobs/').length).toBe(contenders.length - turn)
      const before = ranges()
      await log.run(held[turn]?.release() ?? Promise.resolve())
      await log.pass(1000)
      // The next one looks once whether it is first; nobody else does anything.
      expect(ranges() - before).toBeLessThanOrEqual(1)
    }
    expect(order).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
    expect(tokens).toEqual([...tokens].sort((a, b) => a - b))
    expect(log.keys('jobs/')).toEqual([])
  })

  it('has the keys of etcd: the name, a slash, the lease in hexadecimal digits', async () => {
    const { log, contenders } = setup(1)
    const held = await log.run(contenders[0]?.coordinator.lock('a/b', { value: 'me' }) ?? Promise.reject(new Error('none')))
    const [lease] = log.machine.query({ type: 'leases', from: 0n }).leases
    expect(log.keys('a/b/')).toEqual([`a/b/${lease?.toString(16)}=me`])
    expect(held.fence).toEqual({ key: held.key, createRevision: held.fencingToken })
  })

  it('is lost by a holder that was paused too long: it knows when it wakes up, and its fenced writes are refused', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs', { ttlMs: 2000 }))
    await log.run(first.store.put('result', 'first', { fence: held.fence }))
    const waiting = second.coordinator.lock('jobs', { ttlMs: 2000 })
    await log.pass(10_000)
    expect(held.isHeld).toBe(true)
    first.pause()
    const next = await log.run(waiting, 5000)
    expect(next.fencingToken).toBeGreaterThan(held.fencingToken)
    await log.run(second.store.put('result', 'second', { fence: next.fence }))
    // What it does first after the pause, before any timer.
    expect(held.isHeld).toBe(false)
    expect(codeOf(held.signal.reason)).toBe('LEASE_LOST')
    first.resume()
    expect(await log.run(rejected(first.store.put('result', 'first', { fence: held.fence })))).toBe('FENCED')
    expect(await log.run(rejected(first.store.append('result', 'first', { fence: held.fence })))).toBe('FENCED')
    expect((await log.run(second.store.get('result')))?.text()).toBe('second')
  })

  it('stops waiting when it is told to, or when the time is over, and leaves the queue', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    const controller = new AbortController()
    const aborted = rejected(second.coordinator.lock('jobs', { signal: controller.signal }))
    await log.pass(500)
    expect(log.keys('jobs/').length).toBe(2)
    controller.abort()
    expect(await log.run(aborted)).toBe('ABORTED')
    expect(await log.run(rejected(second.coordinator.lock('jobs', { deadlineMs: 700 })))).toBe('DEADLINE')
    expect(await log.run(rejected(second.coordinator.lock('jobs', { waitMs: 700 })))).toBe('DEADLINE')
    expect(await log.run(rejected(second.coordinator.lock('jobs', { waitMs: 0 })))).toBe('DEADLINE')
    await log.pass(100)
    expect(log.keys('jobs/').length).toBe(1)
    await log.run((await log.run(second.coordinator.lock('other', { waitMs: 0 }))).release())
    expect(await rejected(second.coordinator.lock('jobs', { signal: controller.signal }))).toBe('ABORTED')
    await log.run(held.release())
    expect(log.keys('jobs/')).toEqual([])
  })

  it('is waited for no longer than was asked, also when the place in the queue is lost meanwhile', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    await log.run(first.coordinator.lock('jobs'))
    const waiting = rejected(second.coordinator.lock('jobs', { ttlMs: 1000, waitMs: 5000 }))
    await log.pass(500)
    log.fault = 'away'
    expect(await log.run(waiting, 5500)).toBe('DEADLINE')
  })

  it('is waited for through faults of the cluster, and by a waiter that lost its place', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs', { ttlMs: 60_000 }))
    const waiting = second.coordinator.lock('jobs', { ttlMs: 1000 })
    await log.pass(500)
    second.pause()
    await log.pass(5000)
    expect(log.keys('jobs/').length).toBe(1)
    second.resume()
    log.fault = 'refuses'
    await log.pass(3000)
    log.fault = null
    await log.pass(3000)
    expect(log.keys('jobs/').length).toBe(2)
    await log.run(held.release())
    const next = await log.run(waiting)
    expect(next.isHeld).toBe(true)
  })

  it('goes to whoever came first also when the cluster is away for longer than a call waits just then', async () => {
    const { log, contenders } = setup(3)
    const [holder, ...waiters] = contenders
    const held = await log.run(holder?.coordinator.lock('jobs') ?? Promise.reject(new Error('none')))
    const order: number[] = []
    for (const [at, { coordinator }] of waiters.entries()) {
      void coordinator.lock('jobs', { ttlMs: 60_000 }).then(() => order.push(at))
      await log.pass(100)
    }
    await log.run(held.release())
    log.fault = 'refuses'
    await log.pass(15_000)
    log.fault = null
    await log.until(() => order.length > 0)
    expect(order).toEqual([0])
  })

  it('is free as soon as a cluster is back that was away, when nobody holds it any more', async () => {
    const { log, contenders } = setup(3)
    const [holder, waiter, other] = contenders as [Contender, Contender, Contender]
    const held = await log.run(holder.coordinator.lock('jobs', { ttlMs: 20_000 }))
    const waiting = waiter.coordinator.lock('jobs', { ttlMs: 20_000 })
    await log.pass(100)
    log.fault = 'away'
    await log.until(() => held.signal.aborted)
    await log.run(held.release(), 3500)
    await log.pass(60_000)
    log.fault = null
    await log.run((await log.run(waiting, 5000)).release())
    await log.run(other.coordinator.lock('jobs'), 1000)
  })

  it('is free when it was released, also when the answer to that was lost', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    const { revokeLease } = first.store
    const lost = new BalsaError('OUTCOME_UNKNOWN', 'the leader died')
    Object.assign(first.store, { revokeLease: () => Promise.reject(Object.assign(first.store, { revokeLease }) && lost) })
    await log.run(held.release())
    await log.run(second.coordinator.lock('jobs'), 500)
  })

  it('is free soon when it was released while its client took no more calls', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    refuseOnce(first, 'revokeLease')
    await log.run(held.release())
    await log.run(second.coordinator.lock('jobs'), 500)
  })

  it('is known to be broken although its client took no more calls just then', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    refuseOnce(first, 'range')
    await log.run(second.store.delete(held.key))
    await log.until(() => held.signal.aborted, 500)
  })

  it('is broken by whoever deletes its key, and its holder hears of it', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    await log.run(second.store.delete(held.key))
    await log.until(() => held.signal.aborted, 200)
  })

  it('is broken in this way also when its holder had waited for longer than the history reaches', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    const waiting = second.coordinator.lock('jobs')
    await log.pass(500)
    await log.run(first.store.put('other', '1'))
    const { revision } = await log.run(first.store.put('other', '2'))
    await log.run(first.store.compact(revision))
    await log.run(held.release())
    const next = await log.run(waiting)
    await log.pass(1000)
    expect(next.isHeld).toBe(true)
    await log.run(first.store.delete(next.key))
    await log.until(() => next.signal.aborted, 200)
  })

  it('says whether others had it or nobody answered when the time is over', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    await log.run(first.coordinator.lock('jobs'))
    await expect(log.run(second.coordinator.lock('jobs', { deadlineMs: 500 }))).rejects.toThrow(
      'waiting for the current holder: not within 500 ms',
    )
    log.fault = 'refuses'
    await expect(log.run(second.coordinator.lock('free', { deadlineMs: 500 }))).rejects.toThrow('waiting for the cluster')
  })

  it('is not waited for by a user who may not have it, nor in a store that takes nothing until somebody repairs it', async () => {
    const refusals = (['PERMISSION_DENIED', 'UNAUTHENTICATED', 'NO_SPACE', 'CORRUPT_ALARM'] as const).map((code) => refusalError(code))
    const ofEtcd = new BalsaError('OUTCOME_UNKNOWN', 'as its interface has it', { cause: refusalError('NO_SPACE') })
    for (const error of [...refusals, ofEtcd]) {
      const { log, contenders } = setup(1)
      const [first] = contenders as [Contender]
      Object.assign(first.store, { put: () => Promise.reject(error) })
      const code = error === ofEtcd ? 'NO_SPACE' : error.code
      expect(await log.run(rejected(first.coordinator.lock('jobs')))).toBe(code)
      expect(await log.run(rejected(first.coordinator.lead('boss', async () => 1)))).toBe(code)
    }
  })

  it('is not mixed up with other keys below its name, nor with locks of longer names', async () => {
    const { log, contenders } = setup(3)
    const [first, second] = pair(contenders)
    for (let at = 0; at < 20; at++) await log.run(first.store.put(`jobs/${at}`, 'a key of a user'))
    const longer = await log.run(first.coordinator.lock('jobs/ff'))
    const held = await log.run(first.coordinator.lock('jobs', { deadlineMs: 1000 }))
    for (let at = 20; at < 40; at++) await log.run(first.store.put(`jobs/${at}`, 'a key of a user'))
    expect(await log.run(rejected(second.coordinator.lock('jobs', { deadlineMs: 1000 })))).toBe('DEADLINE')
    expect((await log.run(second.coordinator.election('jobs').leader()))?.createRevision).toBe(held.fencingToken)
    await log.run(held.release())
    expect(await log.run(second.coordinator.election('jobs').leader())).toBeNull()
    await log.run(longer.release())
  })

  it('refuses names that are none', async () => {
    const { contenders } = setup(1)
    expect(await rejected(contenders[0]?.coordinator.lock('\ud800') ?? Promise.resolve())).toBe('INVALID')
  })
})

/** Who leads, as an observer is told until `end`. */
function observe({ coordinator }: Contender): { readonly seen: readonly string[]; readonly end: () => Promise<void> } {
  const seen: string[] = []
  const controller = new AbortController()
  const observing = (async () => {
    const observed = coordinator.election('boss').observe({ signal: controller.signal })
    for await (const leader of observed) seen.push(leader?.text() ?? 'nobody')
  })()
  return {
    seen,
    end: () => {
      controller.abort()
      return observing
    },
  }
}

describe('an election', () => {
  it('shows observers who leads, what is proclaimed, and when nobody does', async () => {
    const { log, contenders } = setup(3)
    const [first] = pair(contenders)
    const [second, third] = pair(contenders.slice(1))
    const { seen, end } = observe(third)
    await log.pass(100)
    await log.run(first.store.put('boss/notes', 'of somebody else'))
    await log.pass(100)
    const leadership = await log.run(first.coordinator.election('boss').campaign('first'))
    await log.pass(100)
    await log.run(leadership.proclaim('first, again'))
    let next: Leadership | null = null
    void second.coordinator
      .election('boss')
      .campaign('second')
      .then((won) => (next = won))
    await log.pass(500)
    expect((await log.run(second.coordinator.election('boss').leader()))?.createRevision).toBe(leadership.fencingToken)
    await log.run(leadership.resign())
    await log.until(() => next !== null)
    expect(await log.run(rejected(leadership.proclaim('too late')))).toBe('FENCED')
    await log.run((next as Leadership | null)?.resign() ?? Promise.resolve())
    await log.pass(100)
    await log.run(end())
    expect(seen).toEqual(['nobody', 'first', 'first, again', 'second', 'nobody'])
    expect(await log.run(first.coordinator.election('boss').leader())).toBeNull()
  })

  it('shows its leader however large the values of all candidates are', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const large = new Uint8Array(1_100_000)
    const { fencingToken } = await log.run(first.coordinator.election('boss').campaign(large))
    void second.coordinator.election('boss').campaign(large)
    await log.until(() => log.machine.query({ type: 'stats' }).keys === 2)
    const leader = await log.run(second.coordinator.election('boss').leader())
    expect([leader?.createRevision, leader?.value.length]).toEqual([fencingToken, large.length])
  })

  it('is observed as soon as the cluster answers, however long that takes', async () => {
    const { log, contenders } = setup(1)
    const [observer] = contenders as [Contender]
    log.fault = 'refuses'
    const { seen, end } = observe(observer)
    await log.pass(60_000)
    log.fault = null
    await log.until(() => seen.length > 0)
    await log.run(end())
  })

  it('goes on for observers after the cluster has not answered for long, just when another one is to lead', async () => {
    const { log, contenders } = setup(2)
    const [first, observer] = pair(contenders)
    const { seen, end } = observe(observer)
    const leadership = await log.run(first.coordinator.election('boss').campaign('first'))
    await log.pass(100)
    const resigned = leadership.resign()
    await log.until(() => log.keys('boss/').length === 0)
    log.fault = 'refuses'
    await log.run(resigned)
    await log.pass(60_000)
    log.fault = null
    await log.run(first.coordinator.election('boss').campaign('first, again'))
    await log.pass(1000)
    await log.run(end())
    expect(seen).toEqual(['nobody', 'first', 'nobody', 'first, again'])
  })
})

describe('lead', () => {
  it('answers what the body answers, and hands over at once', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const started: number[] = []
    let finish = (_: string): void => undefined
    const one = first.coordinator.lead('boss', () => new Promise<string>((resolve) => (finish = resolve)))
    await log.pass(100)
    const two = second.coordinator.lead('boss', async ({ fencingToken }) => void started.push(fencingToken))
    await log.pass(30_000)
    expect(started).toEqual([])
    finish('done')
    expect(await log.run(one)).toBe('done')
    await log.run(two, 200)
    expect(started.length).toBe(1)
  })

  it('hands the error of a leading body to its caller, after the next one may lead', async () => {
    const { log, contenders } = setup(1)
    const work = contenders[0]?.coordinator.lead('boss', () => Promise.reject(new TypeError('a bug')))
    await expect(log.run(work ?? Promise.resolve())).rejects.toThrow('a bug')
    expect(log.keys('boss/')).toEqual([])
  })

  it.each([
    ['itself', (signal: AbortSignal) => signal.throwIfAborted()],
    [
      'as the cause of another error, as timers of Node.js have it',
      (signal: AbortSignal) => {
        throw new Error('aborted', { cause: signal.reason })
      },
    ],
    [
      'as the cause of a cause, as a write of this store has it when its outcome is unknown',
      (signal: AbortSignal) => {
        throw new BalsaError('OUTCOME_UNKNOWN', 'aborted', { cause: new BalsaError('ABORTED', 'aborted', { cause: signal.reason }) })
      },
    ],
  ])('ends without an error when the body ends by the reason of its signal: %s', async (_, end) => {
    const { log, contenders } = setup(1)
    const [{ coordinator }] = contenders as [Contender]
    const controller = new AbortController()
    const body = async (lead: Lead): Promise<void> => {
      await untilTold(lead)
      end(lead.signal)
    }
    const leading = coordinator.lead('boss', body, { signal: controller.signal })
    await log.pass(100)
    controller.abort()
    expect(await log.run(leading)).toBeUndefined()
    expect(log.keys('boss/')).toEqual([])
  })

  it('runs again when it was lost and won again', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const tokens: number[] = []
    const controller = new AbortController()
    const body = async (lead: Lead): Promise<void> => {
      tokens.push(lead.fencingToken)
      await new Promise<void>((resolve) => lead.signal.addEventListener('abort', () => resolve()))
      if (tokens.length === 2) throw new Error('a body that is stopped may throw')
    }
    const leading = first.coordinator.lead('boss', body, { ttlMs: 1000, signal: controller.signal })
    await log.until(() => tokens.length === 1)
    for (let round = 2; round <= 3; round++) {
      first.pause()
      await log.pass(3000)
      first.resume()
      await log.until(() => tokens.length === round)
    }
    expect(tokens).toEqual([...tokens].sort((a, b) => a - b))
    controller.abort()
    expect(await log.run(leading)).toBeUndefined()
    expect(log.keys('boss/')).toEqual([])
    expect(await log.run(second.coordinator.lead('boss', async () => 7, { signal: controller.signal }))).toBeUndefined()
  })

  it('runs again when a write of the body is the first to find that its key was deleted', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    Object.assign(first.store, { watch: () => second.store.watch('nothing') })
    let runs = 0
    const leading = first.coordinator.lead('boss', async ({ key, fence }) => {
      if (++runs === 1) await second.store.delete(key)
      await first.store.put('work', 'done', { fence })
      return runs
    })
    expect(await log.run(leading)).toBe(2)
  })

  it('hands FENCED to its caller when the fence was of another lock', async () => {
    const { log, contenders } = setup(1)
    const [{ store, coordinator }] = contenders as [Contender]
    const fence = { key: Uint8Array.of(1), createRevision: 1 }
    expect(await log.run(rejected(coordinator.lead('boss', () => store.put('work', 'done', { fence }))))).toBe('FENCED')
  })

  it('keeps the leadership until a body that was asked to end has ended', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const controller = new AbortController()
    let drained = (): void => undefined
    const one = first.coordinator.lead(
      'boss',
      async ({ signal }) => {
        await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))
        await new Promise<void>((resolve) => (drained = resolve))
        return 'drained'
      },
      { signal: controller.signal, ttlMs: 2000 },
    )
    await log.pass(100)
    let led = false
    void second.coordinator.lead('boss', async () => void (led = true))
    controller.abort()
    await log.pass(20_000)
    expect(led).toBe(false)
    drained()
    expect(await log.run(one)).toBe('drained')
    await log.until(() => led, 200)
  })
})

describe('a store that closes', () => {
  it('ends its elections, and hands over as soon as the leading body has ended', async () => {
    const { log, contenders } = setup(3)
    const [{ store }, other] = pair(contenders)
    let end = (): void => undefined
    const leading = store.lead('boss', async (lead) => {
      await untilTold(lead)
      await new Promise<void>((resolve) => (end = resolve))
      return 'ended'
    })
    await log.pass(100)
    const waiting = store.lead('boss', async () => 'never')
    await log.pass(100)
    let led = false
    void other.store.lead('boss', async () => void (led = true))
    await log.pass(100)
    const closing = store.close()
    await log.pass(500)
    expect(led).toBe(false)
    end()
    expect(await log.run(Promise.all([leading, waiting]))).toEqual(['ended', undefined])
    await log.run(closing, 100)
    await log.until(() => led, 100)
    expect(await rejected(store.lead('boss', async () => 'late'))).toBe('STOPPED')
  })

  it('ends the loop of an observer', async () => {
    const { log, contenders } = setup(1)
    const [{ store }] = contenders as [Contender]
    const seen: unknown[] = []
    const observing = (async () => {
      for await (const leader of store.election('boss').observe()) seen.push(leader)
    })()
    await log.pass(100)
    await log.run(store.close())
    // The watches of these processes know nothing of their stores.
    log.apply(encodeCommand({ type: 'put', stamp: null, key: new TextEncoder().encode('boss/'), value: new Uint8Array() }))
    await log.run(observing)
    expect(seen).toEqual([null])
    expect(await rejected(store.election('boss').observe()[Symbol.asyncIterator]().next())).toBe('STOPPED')
  })

  it('gives back leases at once, and locks when their holders have had the time to stop', async () => {
    const { log, contenders } = setup(1)
    const [{ store }] = contenders as [Contender]
    const lease = await log.run(store.lease(60_000))
    await log.run(store.put('here', 'me', { lease: lease.id }))
    const lock = await log.run(store.lock('job', { ttlMs: 10_000 }))
    const long = await log.run(store.lock('long', { ttlMs: 60_000 }))
    const attached = store.put('there', 'me', { lease: lease.id })
    const closing = store.close()
    expect([lease, lock, long].map(({ signal }) => signal.aborted)).toEqual([true, true, true])
    await log.run(attached)
    await log.pass(900)
    expect([log.keys('here'), log.keys('there'), log.keys('job/').length]).toEqual([[], [], 1])
    await log.pass(200)
    expect(log.keys('job/')).toEqual([])
    await log.run(closing)
    // Six seconds are too long to wait, and its holder may need them.
    expect(log.keys('long/').length).toBe(1)
  })

  it('waits no longer than the holder of a lock needs, and refuses those who wait for one', async () => {
    const { log, contenders } = setup(1)
    const [{ store }] = contenders as [Contender]
    const held = await log.run(store.lock('job'))
    held.signal.addEventListener('abort', () => void held.release())
    const waiting = rejected(store.lock('job'))
    await log.pass(100)
    await log.run(store.close(), 200)
    expect(log.keys('job/')).toEqual([])
    expect(await log.run(waiting)).toBe('STOPPED')
  })

  it('gives back its leases although a read takes too long, and waits for reads that do not', async () => {
    const { log, contenders } = setup(1)
    const [first] = contenders as [Contender]
    const lease = await log.run(first.store.lease(60_000))
    await log.run(first.store.put('here', 'me', { lease: lease.id }))
    const read = first.readWithAge.bind(first)
    const reads = [2000, 5000].map((delayMs) => {
      first.readWithAge = (query) => new Promise((resolve) => log.clock.setTimer(delayMs, () => resolve(read(query))))
      return rejected(first.store.get('other'))
    })
    await log.run(first.store.close())
    expect([log.keys('here'), await Promise.all(reads)]).toEqual([[], ['resolved', 'STOPPED']])
  })

  it('does not wait for ever for a cluster that is silent', async () => {
    const { log, contenders } = setup(1)
    const [{ store }] = contenders as [Contender]
    await log.run(store.lock('job'))
    log.fault = 'silent'
    const write = rejected(store.put('k', 'v'))
    const read = rejected(store.get('k'))
    await log.run(store.close(), 5000)
    expect(await Promise.all([write, read])).toEqual(['OUTCOME_UNKNOWN', 'STOPPED'])
  })
})
