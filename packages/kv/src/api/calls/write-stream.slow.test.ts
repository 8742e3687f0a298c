import process from 'node:process'
import { asIndex, asTerm, BalsaError, ManualClock, SeededRandom } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
import { keyFromString, keyToString } from '../../../../machine/src/backend/byte-string.js'
import { KvStateMachine } from '../../../../machine/src/machine/kv-state-machine.js'
import { MAX_CLUSTER_VERSION } from '../../../../machine/src/model/cluster-version.js'
import { type Command, decodeCommand, encodeCommand } from '../../../../machine/src/model/command.js'
import type { CommandResult } from '../../../../machine/src/model/result.js'
import { EmbeddedStore } from '../../store/embedded-store.test-support.js'

/** The outcome of a proposal: applied after this many ms, refused, applied with its response lost, overwritten, or dropped silently. */
type Route = number | 'refused' | 'unknown' | 'overwritten' | 'lost'

/** Creates a store over a real state machine. `script.route` decides the delay or failure of each proposal. */
async function setup(seed = 1, strictOrder = false) {
  const clock = new ManualClock()
  const machine = new KvStateMachine()
  const script = { route: (_value: string): Route => 1, skewMs: 0, sent: [] as string[] }
  const apply = (command: Uint8Array): CommandResult => {
    const timeMs = Math.floor(clock.now() + script.skewMs)
    const [result] = machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs, command }])
    if (result === undefined) throw new Error('the machine gave no result')
    return result
  }
  apply(encodeCommand({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }))
  const propose = async (command: Uint8Array) => {
    const decoded = decodeCommand(command)
    const route = 'stamp' in decoded ? script.route(valueOf(decoded)) : 1
    if ('stamp' in decoded) script.sent.push(valueOf(decoded))
    await new Promise<void>((resolve) => route !== 'lost' && clock.setTimer(typeof route === 'number' ? route : 1, resolve))
    if (route === 'refused') throw new BalsaError('NO_LEADER', 'scripted')
    if (route === 'overwritten') throw new BalsaError('LEADERSHIP_LOST', 'scripted')
    const result = apply(command)
    if (route === 'unknown') throw new BalsaError('OUTCOME_UNKNOWN', 'scripted')
    return { result }
  }
  const store = new EmbeddedStore(
    {
      propose,
      watches: machine.watches,
      readWithAge: async (query) => ({ answer: machine.query(query), ageMs: 0 }),
      clusterVersion: () => machine.clusterVersion,
    },
    { clock, random: new SeededRandom(seed), strictOrder },
  )
  await clock.settled(store.put('k', ''))
  script.sent.length = 0
  const value = (key = 'k'): string =>
    keyToString(machine.query({ type: 'get', key: keyFromString(key) }).record?.value ?? new Uint8Array(0))
  return { clock, store, script, value, apply, machine }
}

function valueOf(command: Command): string {
  if (command.type === 'batch') return command.writes.map(valueOf).join('+')
  return 'value' in command ? keyToString(command.value) : ''
}

/** Returns a route function that uses up the scripted outcomes for each value in order, and then applies proposals after 1 ms. */
const routes = (script: Record<string, Route[]>) => (value: string) => script[value]?.shift() ?? 1

const codesOf = async (calls: readonly Promise<unknown>[]): Promise<string[]> =>
  (await Promise.allSettled(calls)).map((outcome) => (outcome.status === 'fulfilled' ? 'ok' : (outcome.reason as BalsaError).code))

describe("a store's writes", () => {
  it('pipelines the writes of one key', async () => {
    const { clock, store, script } = await setup()
    script.route = () => 100
    for (const value of 'abc') {
      void store.put('k', value)
      await clock.advanceAsync(1)
    }
    expect(script.sent).toEqual(['a', 'b', 'c'])
  })

  it.each<Route>([50, 'refused', 'unknown'])('keeps write order if the first is delayed (ms) or fails: %s', async (route) => {
    const { clock, store, script, value } = await setup()
    script.route = routes({ a: [route] })
    await clock.settled(Promise.all(['a', 'b', 'c'].map((part) => store.append('k', part))))
    expect(value()).toBe('abc')
  })

  it('continues after a write times out, and never applies the timed-out write later', async () => {
    const { clock, store, script, value } = await setup()
    script.route = routes({ b: [500] })
    const calls = [store.append('k', 'a'), store.append('k', 'b', { deadlineMs: 100 }), store.append('k', 'c')]
    expect(await clock.settled(codesOf(calls))).toEqual(['ok', 'OUTCOME_UNKNOWN', 'ok'])
    await clock.advanceAsync(1000)
    expect(value()).toBe('ac')
  })

  it('advises an update after an unknown outcome, because a read can miss a write that is applied later', async () => {
    const { clock, store, script, value } = await setup()
    script.route = () => (script.sent.length === 0 ? 500 : 1)
    const hint = await clock.settled(store.increment('n', 1, { deadlineMs: 100 }).catch((error: BalsaError) => error.hint))
    await clock.settled(store.update('n', (entry) => (entry === null ? '1' : undefined)))
    await clock.advanceAsync(1000)
    expect({ hint, stored: value('n') }).toEqual({ hint: expect.stringContaining('`update`'), stored: '1' })
  })

  it('reports DEADLINE, not OUTCOME_UNKNOWN, for a write that times out behind a slow write', async () => {
    const { clock, store, script, value } = await setup()
    script.route = routes({ a: [500] })
    const calls = [store.append('k', 'a'), store.append('k', 'b', { deadlineMs: 100 }), store.append('k', 'c')]
    expect(await clock.settled(codesOf(calls))).toEqual(['ok', 'DEADLINE', 'ok'])
    expect(value()).toBe('ac')
  })

  it('keeps the order of writes when the session expires', async () => {
    const { clock, store, script, value } = await setup()
    script.skewMs = 100_000
    script.route = routes({ a: [30], b: [20] })
    const calls = ['a', 'b', 'c'].map((part) => store.append('k', part))
    await clock.advanceAsync(10)
    await clock.settled(Promise.all([...calls, store.append('k', 'd')]))
    expect(value()).toBe('abcd')
  })

  it('runs no update twice because the write of an earlier one is delayed', async () => {
    const { clock, store, script } = await setup()
    await clock.advanceAsync(5)
    script.route = () => (script.sent.length === 0 ? 3 : 2)
    const update = vi.fn(() => 'v')
    await clock.settled(Promise.all(Array.from({ length: 20 }, () => store.update('k', update))))
    expect(update).toHaveBeenCalledTimes(20)
  })

  it('does not blame a timeout on the error of an earlier outage', async () => {
    const { clock, store, script } = await setup()
    script.route = routes({ a: ['refused'], slow: [500] })
    await clock.settled(store.put('k', 'a'))
    const calls = [store.append('k', 'slow', { deadlineMs: 100 }), store.append('k', 'next')] as const
    const [message] = await clock.settled(Promise.all([calls[0].then(String, (error: BalsaError) => error.message), calls[1]]))
    expect(message).toBe('no answer within 100 ms')
  })

  it('retries 200 writes after an outage with a linear number of attempts', async () => {
    const { clock, store, script } = await setup()
    const untilMs = clock.now() + 3000
    script.route = () => (clock.now() < untilMs ? 'refused' : 1)
    await clock.settled(Promise.all(Array.from({ length: 200 }, (_, at) => store.put('k', `${at}`))))
    expect(script.sent.length).toBeLessThan(2 * 200 + 20)
  })

  const seeds = process.env['BALSA_SEED'] === undefined ? [1, 2, 3, 4, 5, 6] : [Number(process.env['BALSA_SEED'])]
  it.each(seeds)('applies every kind of write in order under random delays and failures (BALSA_SEED=%i)', async (seed) => {
    const { clock, store, script, value } = await setup(seed)
    const random = new SeededRandom(seed)
    script.route = () => (random.bool(0.8) ? 1 : random.pick<Route>([random.int(300), 'refused', 'unknown', 'lost']))
    const revisions: number[] = []
    const calls: Promise<unknown>[] = []
    for (let at = 0; at < 60; at++) {
      const options = { deadlineMs: 20 + random.int(600) }
      const call = random.pick<() => Promise<{ readonly revision: number }>>([
        () => store.append('k', `${at},`, options),
        () => store.transaction({ success: [{ type: 'append', key: 'k', value: `${at},` }] }, options),
        () => store.namespace('n/').put('k', 'v', options),
        () => store.json().put('j', at, { ...options, ttlMs: 60_000 }),
      ])()
      calls.push(call.then(({ revision }) => (revisions[at] = revision)).catch(() => undefined))
      if (random.bool(0.02)) script.skewMs += 100_000
      if (random.bool(0.3)) await clock.advanceAsync(random.int(100))
    }
    await clock.settled(Promise.all(calls))
    await clock.advanceAsync(1000)
    for (const numbers of [revisions.filter(() => true), value().split(',').slice(0, -1).map(Number)]) {
      expect(numbers.length).toBeGreaterThan(5)
      expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b))
    }
  })
})

describe.each([true, false])('with strictOrder: %s', (strictOrder) => {
  const seeds = process.env['BALSA_SEED']?.split(',').map(Number) ?? [1, 2, 3]
  it.each(seeds)('updates and plain writes keep their order through conflicts and failures (BALSA_SEED=%i)', async (seed) => {
    const { clock, store, script, value, apply } = await setup(seed, strictOrder)
    const random = new SeededRandom(seed)
    const [keys, faults] = [['a', 'b', 'c'], random.pick([0, 0.02, 0.1])]
    script.route = () => (random.bool(faults) ? random.pick<Route>([random.int(50), 'refused', 'unknown', 'lost']) : 2)
    const rival = () =>
      apply(encodeCommand({ type: 'append', stamp: null, key: keyFromString(random.pick(keys)), value: keyFromString(' ') }))
    const plainRevisions: number[] = []
    const calls: Promise<unknown>[] = []
    for (let at = 0; at < 100; at++) {
      const [key, options] = [random.pick(keys), { deadlineMs: random.bool(0.1) ? 1 + random.int(30) : 3000 }]
      if (random.bool()) calls.push(store.update(key, (entry) => `${entry?.text() ?? ''} ${at}`, options))
      else calls.push(store.append(key, ` ${at}`, options).then(({ revision }) => (plainRevisions[at] = revision)))
      calls[at]?.catch(() => undefined)
      if (random.bool(0.1)) clock.setTimer(random.int(40), rival)
      if (random.bool(0.03)) await clock.advanceAsync(random.int(10))
      if (random.bool(0.005)) script.skewMs += 100_000
    }
    const codes = await clock.settled(codesOf(calls))
    await clock.advanceAsync(1000)
    const stored = keys.map((key) => value(key).match(/\d+/g)?.map(Number) ?? [])
    for (const numbers of strictOrder ? [plainRevisions.filter(() => true), ...stored] : stored)
      expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b))
    for (const [at, code] of codes.entries())
      if (code !== 'OUTCOME_UNKNOWN') expect([at, stored.flat().includes(at)]).toEqual([at, code === 'ok'])
    if (faults === 0) expect(codes.filter((code) => code === 'ok').length).toBeGreaterThan(80)
  })
})

describe('a batch', () => {
  const putAll = (store: EmbeddedStore, values: string) => Promise.all([...values].map((value) => store.put('k', value)))

  async function idleStore(seed = 1) {
    const started = await setup(seed)
    await started.clock.advanceAsync(1)
    return started
  }

  it('is repeated unchanged after a timeout at the member, which can then merge the retry with its proposal', async () => {
    const { clock, store, script } = await idleStore()
    script.route = routes({ 'b+c+d': ['unknown'] })
    const results = await clock.settled(putAll(store, 'abcd'))
    expect(script.sent).toEqual(['a', 'b+c+d', 'b+c+d'])
    expect(results.map(({ version }) => version)).toEqual([2, 3, 4, 5])
  })

  it('is repeated unchanged after a refusal', async () => {
    const { clock, store, script } = await idleStore()
    script.route = routes({ 'b+c+d': ['refused', 'refused'] })
    await clock.settled(putAll(store, 'abcd'))
    expect(script.sent).toEqual(['a', 'b+c+d', 'b+c+d', 'b+c+d'])
  })

  it('leaves out a write that gives up before the seal, and keeps one that gives up after it', async () => {
    const { clock, store, script, value } = await idleStore()
    script.route = () => 10
    const [before, after] = [new AbortController(), new AbortController()]
    const puts = [putAll(store, 'ab'), store.put('k', 'c', { signal: before.signal }), store.put('k', 'd', { signal: after.signal })]
    const codes = codesOf(puts)
    before.abort()
    await clock.advanceAsync(5)
    after.abort()
    expect(await clock.settled(codes)).toEqual(['ok', 'ABORTED', 'OUTCOME_UNKNOWN'])
    expect({ sent: script.sent, stored: value() }).toEqual({ sent: ['a', 'b+d'], stored: 'd' })
  })

  it('is not sent again once all its callers have given up', async () => {
    const { clock, store, script } = await idleStore()
    script.route = (values) => (values === 'a' ? 1 : 'unknown')
    await clock.settled(codesOf([...'abc'].map((value) => store.put('k', value, { deadlineMs: 100 }))))
    script.sent.length = 0
    await clock.advanceAsync(5000)
    expect(script.sent).toEqual([])
  })

  it.each([
    ['in flight', 0.5],
    ['retried', 500],
  ])('does not send a write again whose caller gave up while it was %s, and may have read the key since', async (_, deadlineMs) => {
    const { clock, store, script, value } = await idleStore()
    script.route = (values) => (values === 'a' ? 1 : 'overwritten')
    const others = putAll(store, 'abc')
    const codes = codesOf([store.put('own', 'd', { deadlineMs })])
    expect(await clock.settled(codes)).toEqual(['OUTCOME_UNKNOWN'])
    script.route = () => 1
    await clock.settled(others)
    expect({ others: value(), abandoned: value('own') }).toEqual({ others: 'c', abandoned: '' })
  })

  it('keeps a write whose caller has given up while a member still has the proposal', async () => {
    const { clock, store, script } = await idleStore()
    script.route = routes({ 'b+c+d': ['unknown'] })
    await clock.settled(codesOf([putAll(store, 'abc'), store.put('k', 'd', { deadlineMs: 0.5 })]))
    expect(script.sent).toEqual(['a', 'b+c+d', 'b+c+d'])
  })

  it('applies the writes that follow a denied one, once and in order', async () => {
    const { clock, store, machine } = await idleStore()
    vi.spyOn(machine.guard, 'refusalOf').mockImplementation((command) => (valueOf(command) === 'c' ? 'PERMISSION_DENIED' : null))
    const versions = [...'abcde'].map((value) =>
      store.put('k', value).then(
        ({ version }) => version,
        (error: BalsaError) => error.code,
      ),
    )
    expect(await clock.settled(Promise.all(versions))).toEqual([2, 3, 'PERMISSION_DENIED', 4, 5])
  })

  it('is sent in a new session if its own had expired', async () => {
    const { clock, store, script } = await idleStore()
    script.skewMs = 100_000
    const results = await clock.settled(putAll(store, 'abcd'))
    expect(results.map(({ version }) => version)).toEqual([2, 3, 4, 5])
    expect(script.sent).toEqual(['a', 'b+c+d', 'a', 'b+c+d'])
  })

  it('is split if a write gives up after a refusal, so that it is known to have had no effect', async () => {
    const { clock, store, script, value } = await idleStore()
    script.route = routes({ 'b+c+d': ['refused'] })
    const calls = [putAll(store, 'abc'), store.put('k', 'd', { deadlineMs: 3 })]
    expect(await clock.settled(codesOf(calls))).toEqual(['ok', 'DEADLINE'])
    expect(script.sent).toEqual(['a', 'b+c+d', 'b', 'c'])
    expect(value()).toBe('c')
  })

  const seeds = process.env['BALSA_SEED'] === undefined ? [1, 2, 3, 4, 5, 6, 7, 8] : [Number(process.env['BALSA_SEED'])]
  it.each(seeds)('applies its writes once and in order under random failures and aborts (BALSA_SEED=%i)', async (seed) => {
    const { clock, store, script, value } = await idleStore(seed)
    const random = new SeededRandom(seed)
    script.route = () => (random.bool(0.7) ? 1 : random.pick<Route>([random.int(300), 'refused', 'unknown', 'lost']))
    const counts: number[] = []
    const calls = []
    for (let at = 0; at < 100; at++) {
      const aborting = new AbortController()
      const options = { deadlineMs: 20 + random.int(1000), signal: aborting.signal }
      const counting = store.increment('all', 1, options).then((count) => (counts[at] = count))
      calls.push(codesOf([counting, store.increment(`own/${at}`, 1, options)]))
      if (random.bool(0.1)) aborting.abort()
      if (random.bool(0.2)) await clock.advanceAsync(random.int(200))
    }
    const outcomes = await clock.settled(Promise.all(calls))
    await clock.advanceAsync(1000)
    for (const [at, [, code]] of outcomes.entries()) {
      const allowed = code === 'ok' ? ['1'] : code === 'OUTCOME_UNKNOWN' ? ['', '1'] : ['']
      expect(allowed, `write ${at} ended with ${code}`).toContain(value(`own/${at}`))
    }
    const acknowledged = Object.values(counts)
    expect(acknowledged).toEqual([...new Set(acknowledged)].sort((a, b) => a - b))
    expect(acknowledged.length).toBeGreaterThan(0)
  })
})
