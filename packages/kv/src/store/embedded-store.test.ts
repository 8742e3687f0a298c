import { type AppliedCommand, asIndex, asTerm, BalsaError, type ErrorCode, ManualClock, SeededRandom } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
import { type EmbeddedReplica, EmbeddedStore, type EmbeddedStoreOptions } from './embedded-store.test-support.js'
import type { KvAnswer, KvQuery } from '../../../machine/src/model/kv-queries.js'
import { KvStateMachine } from '../../../machine/src/machine/kv-state-machine.js'
import { MAX_CLUSTER_VERSION } from '../../../machine/src/model/cluster-version.js'
import { encodeCommand } from '../../../machine/src/model/command.js'
import type { ReadMode } from '../../../machine/src/protocol/read-mode.js'
import type { CommandResult } from '../../../machine/src/model/result.js'

type Fault = { readonly code: ErrorCode; readonly applied?: boolean } | 'hang'

/** A replica whose proposals fail according to a script, before or after they are applied. */
class ScriptedReplica implements EmbeddedReplica {
  readonly machine = new KvStateMachine()
  readonly watches = this.machine.watches
  fail: (error: BalsaError) => void = () => undefined
  readonly closed = new Promise<BalsaError | null>((resolve) => {
    this.fail = resolve
  })
  faults: Fault[] = []
  readFaults: ErrorCode[] = []
  proposals = 0
  readIndexes = 0
  timeMs = 0

  constructor() {
    this.#apply(encodeCommand({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }))
  }

  readonly clusterVersion = (): number => this.machine.clusterVersion

  async propose(command: Uint8Array): Promise<{ readonly result: CommandResult }> {
    this.proposals += 1
    const fault = this.faults.shift()
    if (fault === 'hang') return new Promise(() => undefined)
    if (fault !== undefined) {
      if (fault.applied === true) this.#apply(command)
      throw new BalsaError(fault.code, 'scripted')
    }
    return { result: this.#apply(command) }
  }

  async readWithAge(
    query: KvQuery,
    { consistency, maxStaleMs = 99 }: ReadMode,
  ): Promise<{ readonly answer: KvAnswer; readonly ageMs: number }> {
    if (consistency === 'stale') return { answer: this.machine.query(query), ageMs: maxStaleMs }
    this.readIndexes += 1
    const code = this.readFaults.shift()
    if (code !== undefined) throw new BalsaError(code, 'scripted')
    return { answer: this.machine.query(query), ageMs: 0 }
  }

  #apply(command: Uint8Array): CommandResult {
    const entry: AppliedCommand = { index: asIndex(this.machine.appliedIndex + 1), term: asTerm(1), timeMs: this.timeMs, command }
    const [result] = this.machine.applyAtOnce([entry])
    if (result === undefined) throw new Error('the machine gave no result')
    return result
  }
}

function setup(options: Partial<EmbeddedStoreOptions> = {}) {
  const clock = new ManualClock()
  const replica = new ScriptedReplica()
  const store = new EmbeddedStore(replica, { clock, random: new SeededRandom(1), ...options })
  const settle = async <T>(promise: Promise<T>): Promise<T> => {
    let settled = false
    const watched = promise.finally(() => {
      settled = true
    })
    watched.catch(() => undefined)
    for (;;) {
      for (let turn = 0; turn < 20 && !settled; turn++) await Promise.resolve()
      if (settled) return watched
      if (!clock.step()) throw new Error('the call can never settle: no event is pending')
    }
  }
  const outcome = (promise: Promise<unknown>): Promise<unknown> =>
    settle(promise).catch((error: unknown) => (error instanceof BalsaError ? `${error.code} ${error.family}` : error))
  return { clock, replica, store, settle, outcome }
}

describe('EmbeddedStore', () => {
  it('implements the store interface, and leaves no session or timer after closing', async () => {
    const { clock, replica, store, settle } = setup()
    expect(await settle(store.put('k', 'a'))).toMatchObject({ revision: 2, previous: null })
    expect(await settle(store.append('k', 'b'))).toMatchObject({ revision: 3, valueBytes: 2 })
    expect((await settle(store.get('k')))?.text()).toBe('ab')
    expect(replica.readIndexes).toBe(1)
    expect((await settle(store.get('k', { consistency: 'stale' })))?.text()).toBe('ab')
    expect(replica.readIndexes).toBe(1)
    expect(await settle(store.compareAndPut('k', { value: 'no' }, 'c'))).toMatchObject({ succeeded: false })
    expect(await settle(store.delete('k'))).toMatchObject({ deleted: true })
    await settle(store.close())
    expect(replica.machine.query({ type: 'stats' }).sessions).toBe(0)
    expect(clock.pending).toBe(0)
  })

  it('reports the fatal error that stopped its replica, instead of STOPPED', async () => {
    const { replica, store, settle, outcome } = setup()
    await settle(store.put('k', 'a'))
    const cause = new BalsaError('DISK_FULL', 'no space left')
    const stopped = (): Promise<never> => Promise.reject(new BalsaError('STOPPED', 'this replica has stopped', { cause }))
    replica.readWithAge = stopped
    replica.propose = stopped
    expect([await outcome(store.get('k')), await outcome(store.put('k', 'b'))]).toEqual(['DISK_FULL fatal', 'DISK_FULL fatal'])
    replica.propose = () => {
      replica.propose = stopped
      return Promise.reject(new BalsaError('OUTCOME_UNKNOWN', 'it stopped meanwhile', { cause }))
    }
    const inFlight = settle(store.put('k', 'c'))
    await expect(inFlight).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', message: 'DISK_FULL: no space left' })
  })

  it('returns copies, so modifying a value does not change the store', async () => {
    const { store, settle } = setup()
    await settle(store.put('k', 'abc'))
    const read = await settle(store.get('k'))
    read?.value.fill(0)
    expect((await settle(store.get('k')))?.text()).toBe('abc')
  })

  it('serves read-only transactions without a proposal, retries them, and refuses oversized ones', async () => {
    const { replica, store, settle } = setup()
    for (const key of ['a', 'b']) await settle(store.put(key, new Uint8Array(1024 * 1024)))
    const { proposals } = replica
    replica.readFaults = ['NO_LEADER', 'LEADERSHIP_LOST']
    const read = await settle(store.transaction({ compare: [{ key: 'a', version: 1 }], success: [{ type: 'range', key: 'b' }] }))
    expect(read).toMatchObject({ succeeded: true, revision: 3, results: [{ type: 'range', entries: [{ version: 1 }] }] })
    expect([replica.proposals, replica.readIndexes]).toEqual([proposals, 3])
    const both = store.transaction({ success: [{ type: 'range', key: { prefix: '' } }] })
    await expect(settle(both)).rejects.toMatchObject({ code: 'TOO_LARGE', family: 'refused' })
    const none = { success: [{ type: 'get', key: 'a' }] } as unknown as Parameters<typeof store.transaction>[0]
    await expect(settle(store.transaction(none))).rejects.toThrow('not "get"')
    replica.readFaults = ['STOPPED']
    await expect(settle(store.transaction({}))).rejects.toMatchObject({ code: 'STOPPED', family: 'refused' })
  })

  it('applies a write once across retries after any replica error', async () => {
    const { replica, store, settle } = setup()
    await settle(store.put('k', ''))
    replica.faults = [
      { code: 'LEADERSHIP_LOST', applied: true },
      { code: 'NOT_LEADER' },
      { code: 'OUTCOME_UNKNOWN', applied: true },
      { code: 'OVERLOADED' },
      { code: 'SUPERSEDED' },
    ]
    expect(await settle(store.append('k', 'once'))).toMatchObject({ valueBytes: 4 })
    expect((await settle(store.get('k')))?.text()).toBe('once')
  })

  it('reports a refusal only if the write cannot have been applied, and OUTCOME_UNKNOWN otherwise', async () => {
    for (const [faults, expected] of [
      [[{ code: 'STOPPED' }], 'STOPPED refused'],
      [[{ code: 'TOO_LARGE' }], 'TOO_LARGE refused'],
      [[{ code: 'SYNC_FAILED' }], 'OUTCOME_UNKNOWN unknown'],
      [[{ code: 'LEADERSHIP_LOST' }, { code: 'STOPPED' }], 'OUTCOME_UNKNOWN unknown'],
      [['hang'], 'OUTCOME_UNKNOWN unknown'],
      [Array.from({ length: 100 }, () => ({ code: 'NO_LEADER' as const })), 'DEADLINE refused'],
    ] as const satisfies readonly (readonly [readonly Fault[], string])[]) {
      const { clock, replica, store, settle, outcome } = setup()
      await settle(store.put('k', 'v'))
      replica.faults = [...faults]
      const startMs = clock.now()
      expect(await outcome(store.put('k', 'w', { deadlineMs: 3000 }))).toBe(expected)
      expect(clock.now() - startMs).toBeLessThanOrEqual(3000)
    }
  })

  it('backs off while there is no leader', async () => {
    const { clock, replica, store, settle } = setup()
    await settle(store.put('k', 'v'))
    const before = replica.proposals
    replica.faults = Array.from({ length: 400 }, () => ({ code: 'NO_LEADER' }))
    const puts = Promise.allSettled(Array.from({ length: 10 }, () => store.put('k', 'w', { deadlineMs: 10_000 })))
    clock.advance(0)
    await settle(puts)
    // The ten calls share one backoff, so each retries about thirty times in ten seconds.
    expect(replica.proposals - before).toBeLessThan(450)
  })

  it('retries reads and gives up at the deadline', async () => {
    const { replica, store, settle, outcome } = setup()
    replica.readFaults = ['NOT_LEADER', 'LEADERSHIP_LOST']
    expect(await settle(store.get('k'))).toBeNull()
    replica.readFaults = Array.from({ length: 1000 }, () => 'NO_LEADER')
    expect(await outcome(store.get('k', { deadlineMs: 500 }))).toBe('DEADLINE refused')
  })

  it('refuses writes if no session can be opened, because they were never sent', async () => {
    const { replica, store, outcome } = setup()
    replica.faults = [{ code: 'SYNC_FAILED' }]
    expect(await outcome(Promise.all([store.put('k', 'v'), store.put('l', 'v')]))).toBe('UNAVAILABLE refused')
  })

  it("includes the caller in the error's stack when a watch failed before `next` was called", async () => {
    const { clock, store, settle } = setup()
    await settle(store.put('a', '1'))
    await settle(store.compact((await settle(store.put('a', '2'))).revision))
    const events = store.watch('a', { fromRevision: 2 })[Symbol.asyncIterator]()
    clock.runDue()
    await new Promise((resolve) => setImmediate(resolve))
    async function theProgram(): Promise<void> {
      await events.next()
    }
    await expect(theProgram()).rejects.toMatchObject({ code: 'COMPACTED', stack: expect.stringContaining('theProgram') })
  })

  it('ends current and later watches with the error that stopped its replica', async () => {
    const { clock, replica, store, settle, outcome } = setup()
    const events = store.watch('a', { fromRevision: 1 })[Symbol.asyncIterator]()
    await settle(store.put('a', '1'))
    await settle(events.next())
    replica.fail(new BalsaError('IO_ERROR', 'scripted'))
    const ends = [events, store.watch('b')[Symbol.asyncIterator]()].map((each) => each.next().catch((error: unknown) => error))
    await clock.advanceAsync(1)
    expect(
      await outcome(Promise.race([Promise.all(ends), new Promise((resolve) => clock.setTimer(1, () => resolve('open')))])),
    ).toMatchObject([{ code: 'IO_ERROR' }, { code: 'IO_ERROR' }])
  })

  it('cancels a long read when its caller aborts', async () => {
    const { clock, replica, store, outcome } = setup()
    const read = vi.spyOn(replica, 'readWithAge').mockReturnValue(new Promise(() => undefined))
    const stop = new AbortController()
    const asked = outcome(store.range({ prefix: '' }, { signal: stop.signal }))
    const cancelled = (): unknown => read.mock.calls.map(([query]) => query.type === 'scan' && query.caller?.cancelled !== null)
    clock.runDue()
    expect(cancelled()).toEqual([false])
    stop.abort()
    expect(await asked).toBe('ABORTED refused')
    expect(read.mock.calls).toMatchObject([[{ caller: { cancelled: expect.anything() } }, {}]])
  })

  it('calls onClose once', async () => {
    let closed = 0
    const { store, settle, outcome } = setup({
      onClose: async () => {
        closed++
      },
    })
    await settle(Promise.all([store.close(), store.close()]))
    expect(closed).toBe(1)
    expect(await outcome(store.put('k', 'v'))).toBe('STOPPED refused')
  })
})
