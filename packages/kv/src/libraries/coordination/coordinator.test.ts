import { BalsaError } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
import { refusalError } from '../../../../machine/src/model/refusal-error.js'
import { encodeCommand } from '../../../../machine/src/model/command.js'
import { currentLog } from '../mirror/linked-store.test-support.js'
import { Process } from './contenders.test-support.js'
import { Coordinator } from './coordinator.js'
import type { Held, Lead, Leadership } from './types.js'

class Contender extends Process {
  readonly coordinator = new Coordinator(this)
}

const codeOf = (reason: unknown): unknown => (reason instanceof BalsaError ? reason.code : reason)
const rejected = (work: Promise<unknown>): Promise<unknown> => work.then(() => 'resolved', codeOf)
const untilAborted = ({ signal }: Lead): Promise<void> => new Promise((resolve) => signal.addEventListener('abort', () => resolve()))

function setup(count: number) {
  const log = currentLog()
  return { log, contenders: Array.from({ length: count }, () => new Contender(log)) }
}

function pair(contenders: readonly Contender[]): readonly [Contender, Contender] {
  const [first, second] = contenders
  if (first === undefined || second === undefined) throw new Error('two are needed')
  return [first, second]
}

function refuseOnce({ store }: Contender, call: 'range' | 'revokeLease'): void {
  vi.spyOn(store, call).mockRejectedValueOnce(new BalsaError('OVERLOADED', 'too many calls'))
}

describe('a lock', () => {
  it('grants a lock to one holder at a time in arrival order, and wakes only one waiter per release', async () => {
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
      // Only the next waiter reads the queue, once.
      expect(ranges() - before).toBeLessThanOrEqual(1)
    }
    expect(order).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
    expect(tokens).toEqual([...tokens].sort((a, b) => a - b))
    expect(log.keys('jobs/')).toEqual([])
  })

  it("names a lock's key as etcd does: name, slash, lease id in hexadecimal", async () => {
    const { log, contenders } = setup(1)
    const held = await log.run(contenders[0]?.coordinator.lock('a/b', { value: 'me' }) ?? Promise.reject(new Error('none')))
    const [lease] = log.machine.query({ type: 'leases', from: 0n }).leases
    expect(log.keys('a/b/')).toEqual([`a/b/${lease?.toString(16)}=me`])
    expect(held.fence).toEqual({ key: held.key, createRevision: held.fencingToken })
  })

  it("takes the lock from a holder that pauses too long, and refuses that holder's fenced writes", async () => {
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
    // The holder sees the loss right after the pause, before any timer has run.
    expect(held.isHeld).toBe(false)
    expect(codeOf(held.signal.reason)).toBe('LEASE_LOST')
    first.resume()
    expect(await log.run(rejected(first.store.put('result', 'first', { fence: held.fence })))).toBe('FENCED')
    expect(await log.run(rejected(first.store.append('result', 'first', { fence: held.fence })))).toBe('FENCED')
    expect((await log.run(second.store.get('result')))?.text()).toBe('second')
  })

  it("removes a waiter from the lock's queue on abort, deadline or waitMs", async () => {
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

  it('honours waitMs even if the waiter loses its place in the queue', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    await log.run(first.coordinator.lock('jobs'))
    const waiting = rejected(second.coordinator.lock('jobs', { ttlMs: 1000, waitMs: 5000 }))
    await log.pass(500)
    log.fault = 'away'
    expect(await log.run(waiting, 5500)).toBe('DEADLINE')
  })

  it('keeps a waiter waiting through cluster faults, and requeues it after its lease expires', async () => {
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

  it("keeps the order of waiters through an outage longer than a call's deadline", async () => {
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

  it('frees a lock right after an outage if its holder released it during the outage', async () => {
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

  it('frees a lock even if the first lease revocation has an unknown outcome', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    const { revokeLease } = first.store
    const lost = new BalsaError('OUTCOME_UNKNOWN', 'the leader died')
    Object.assign(first.store, { revokeLease: () => Promise.reject(Object.assign(first.store, { revokeLease }) && lost) })
    await log.run(held.release())
    await log.run(second.coordinator.lock('jobs'), 500)
  })

  it('frees a lock promptly even if the first lease revocation is rejected with OVERLOADED', async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    refuseOnce(first, 'revokeLease')
    await log.run(held.release())
    await log.run(second.coordinator.lock('jobs'), 500)
  })

  it("detects that a lock's key was deleted, even if the first read is rejected with OVERLOADED", async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    refuseOnce(first, 'range')
    await log.run(second.store.delete(held.key))
    await log.until(() => held.signal.aborted, 500)
  })

  it("aborts the holder's signal when its key is deleted", async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const held = await log.run(first.coordinator.lock('jobs'))
    await log.run(second.store.delete(held.key))
    await log.until(() => held.signal.aborted, 200)
  })

  it("detects that a lock's key was deleted, even if history was compacted while the holder waited", async () => {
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

  it("says in a lock's DEADLINE error whether the call waited for the holder or for the cluster", async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    await log.run(first.coordinator.lock('jobs'))
    await expect(log.run(second.coordinator.lock('jobs', { deadlineMs: 500 }))).rejects.toThrow(
      'waiting for the current holder: not within 500 ms',
    )
    log.fault = 'refuses'
    await expect(log.run(second.coordinator.lock('free', { deadlineMs: 500 }))).rejects.toThrow('waiting for the cluster')
  })

  it('fails `lock` and `lead` at once on a permission error, a full store or a corruption alarm', async () => {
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

  it("ignores unrelated keys under a lock's name, and the keys of locks with longer names", async () => {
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

  it('rejects an invalid lock name', async () => {
    const { contenders } = setup(1)
    expect(await rejected(contenders[0]?.coordinator.lock('\ud800') ?? Promise.resolve())).toBe('INVALID')
  })
})

/** Records the leaders that an observer sees until `end`. */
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
  it('reports each new leader, changed leader value and vacancy to observers', async () => {
    const { log, contenders } = setup(3)
    const [first] = pair(contenders)
    const [second, third] = pair(contenders.slice(1))
    const { seen, end } = observe(third)
    await log.pass(100)
    await log.run(first.store.put('boss/notes', 'of another caller'))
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

  it("returns the leader even if the candidates' values are too large for one range", async () => {
    const { log, contenders } = setup(2)
    const [first, second] = pair(contenders)
    const large = new Uint8Array(1_100_000)
    const { fencingToken } = await log.run(first.coordinator.election('boss').campaign(large))
    void second.coordinator.election('boss').campaign(large)
    await log.until(() => log.machine.query({ type: 'stats' }).keys === 2)
    const leader = await log.run(second.coordinator.election('boss').leader())
    expect([leader?.createRevision, leader?.value.length]).toEqual([fencingToken, large.length])
  })

  it('reports the first state to an observer that started during a long outage', async () => {
    const { log, contenders } = setup(1)
    const [observer] = contenders as [Contender]
    log.fault = 'refuses'
    const { seen, end } = observe(observer)
    await log.pass(60_000)
    log.fault = null
    await log.until(() => seen.length > 0)
    await log.run(end())
  })

  it('keeps observing through a long outage during a change of leader', async () => {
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
    await log.until(() => seen.length === 3, 1000)
    await log.run(first.coordinator.election('boss').campaign('first, again'))
    await log.pass(1000)
    await log.run(end())
    expect(seen).toEqual(['nobody', 'first', 'nobody', 'first, again'])
  })
})

describe('Coordinator.lead', () => {
  it("returns the body's result, and lets the next candidate lead at once", async () => {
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

  it('resigns and rethrows when the body throws while leading', async () => {
    const { log, contenders } = setup(1)
    const work = contenders[0]?.coordinator.lead('boss', () => Promise.reject(new TypeError('a bug')))
    await expect(log.run(work ?? Promise.resolve())).rejects.toThrow('a bug')
    expect(log.keys('boss/')).toEqual([])
  })

  it.each([
    ['directly', (signal: AbortSignal) => signal.throwIfAborted()],
    [
      'as a cause, like Node.js timers',
      (signal: AbortSignal) => {
        throw new Error('aborted', { cause: signal.reason })
      },
    ],
    [
      'as a nested cause, like a write with an unknown outcome',
      (signal: AbortSignal) => {
        throw new BalsaError('OUTCOME_UNKNOWN', 'aborted', { cause: new BalsaError('ABORTED', 'aborted', { cause: signal.reason }) })
      },
    ],
  ])("returns undefined when the body throws its signal's abort reason %s", async (_, end) => {
    const { log, contenders } = setup(1)
    const [{ coordinator }] = contenders as [Contender]
    const controller = new AbortController()
    const body = async (lead: Lead): Promise<void> => {
      await untilAborted(lead)
      end(lead.signal)
    }
    const leading = coordinator.lead('boss', body, { signal: controller.signal })
    await log.pass(100)
    controller.abort()
    expect(await log.run(leading)).toBeUndefined()
    expect(log.keys('boss/')).toEqual([])
  })

  it('runs the body again after losing and regaining the leadership', async () => {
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

  it('runs the body again when its fenced write notices the deleted key before the watch does', async () => {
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

  it("rethrows the body's FENCED error if the fence belongs to another lock", async () => {
    const { log, contenders } = setup(1)
    const [{ store, coordinator }] = contenders as [Contender]
    const fence = { key: Uint8Array.of(1), createRevision: 1 }
    expect(await log.run(rejected(coordinator.lead('boss', () => store.put('work', 'done', { fence }))))).toBe('FENCED')
  })

  it('keeps the leadership until an aborted body has returned', async () => {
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

describe('closing a store', () => {
  it("ends campaigns on close, and resigns as soon as the leader's body returns", async () => {
    const { log, contenders } = setup(3)
    const [{ store }, other] = pair(contenders)
    let end = (): void => undefined
    const leading = store.lead('boss', async (lead) => {
      await untilAborted(lead)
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

  it("ends an observer's loop when the store closes", async () => {
    const { log, contenders } = setup(1)
    const [{ store }] = contenders as [Contender]
    const seen: unknown[] = []
    const observing = (async () => {
      for await (const leader of store.election('boss').observe()) seen.push(leader)
    })()
    await log.pass(100)
    await log.run(store.close())
    // The fake watches do not end with their store, so wake this one with a write.
    log.apply(encodeCommand({ type: 'put', stamp: null, key: new TextEncoder().encode('boss/'), value: new Uint8Array() }))
    await log.run(observing)
    expect(seen).toEqual([null])
    expect(await rejected(store.election('boss').observe()[Symbol.asyncIterator]().next())).toBe('STOPPED')
  })

  it("revokes leases at once on close, and locks after their holders' grace period", async () => {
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
    // This lock's grace period of six seconds is too long to wait for, so it is left to expire.
    expect(log.keys('long/').length).toBe(1)
  })

  it('finishes closing as soon as the holder releases its lock, and rejects waiters with STOPPED', async () => {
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

  it('revokes leases on close despite a slow read, and stops reads that do not finish in time', async () => {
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

  it('finishes closing even if the cluster does not respond', async () => {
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
