/** Checks that time slices are also bounded by bytes read: a few hundred large values can cost as much as a million small ones. */
import { asIndex, asTerm, type Clock } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import type { Backend, TableEntry } from '../backend/backend.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { type Command, encodeCommand } from '../model/command.js'
import { KvStateMachine } from './kv-state-machine.js'
import { MAX_HISTORY_BYTES } from '../model/limits.js'
import { PLAIN_RANGE, type RangeRequest } from '../model/key-range.js'
import type { Compare, Txn, TxnOperation } from '../model/txn.js'
import type { CommandResult } from '../model/result.js'
import { Scheduler } from '../scheduling/scheduler.js'
import { WatchStreams } from '../serving/watch-streams.js'

const MIB = 1024 * 1024
const KEYS = 100
const LARGE = new Uint8Array(MIB / 2)
/** The most bytes that one event-loop iteration may read. Each test stores 50 MiB or more. */
const MAX_BYTES_PER_ITERATION = 10 * MIB
const LEASE = 7n
const NO_END = new Uint8Array(0)
const text = new TextEncoder()
const keyOf = (at: number): Uint8Array => text.encode(`k${String(at).padStart(4, '0')}`)
const ALL = { key: text.encode('k'), rangeEnd: text.encode('l') }
const each = <Item>(make: (at: number) => Item): Item[] => Array.from({ length: KEYS }, (_, at) => make(at))

const txn = (parts: Partial<Txn>): Command => ({ type: 'txn', stamp: null, txn: { compares: [], success: [], failure: [], ...parts } })
const put = (key: Uint8Array, value: Uint8Array | null, lease = 0n): TxnOperation => ({ type: 'put', key, value, lease, previous: false })
const exists = (key: Uint8Array, rangeEnd: Uint8Array): Compare => ({ key, rangeEnd, target: 'version', result: 'greater', operand: 0 })
const DELETE_ALL = txn({ success: [{ type: 'delete', ...ALL, previous: false }] })

/** Wraps the tables, and their batches and snapshots, to report the size of every value read. */
function metered<Tables extends object>(tables: Tables, onRead: (bytes: number) => void): Tables {
  const call = (name: string | symbol, method: (...args: unknown[]) => unknown, args: unknown[]): unknown => {
    const [index, run, reached] = args as [number, (batch: object) => unknown, unknown]
    const answer = method.apply(tables, name === 'write' ? [index, (batch: object) => run(metered(batch, onRead)), reached] : args)
    if (name === 'get') onRead((answer as Uint8Array | undefined)?.length ?? 0)
    if (name === 'page') for (const { value } of answer as TableEntry[]) onRead(value.length)
    return name === 'begin' || name === 'snapshot' ? metered(answer as object, onRead) : answer
  }
  return new Proxy(tables, {
    get(_, name) {
      const found: unknown = Reflect.get(tables, name)
      return typeof found === 'function' ? (...args: unknown[]) => call(name, found as (...args: unknown[]) => unknown, args) : found
    },
  })
}

/** A member whose clock advances only by reading: 1 ms per MiB. */
class Member implements Clock {
  #readBytes = 0
  readonly #turns: (() => void)[] = []
  readonly machine: KvStateMachine = new KvStateMachine({
    clock: this,
    backend: metered<Backend>(new MemoryBackend(), (bytes) => (this.#readBytes += bytes)),
  })
  timeMs = 1

  constructor(keys = KEYS, lease = 0n) {
    const commands = Array.from({ length: keys }, (_, at) => txn({ success: [put(keyOf(at), LARGE, lease)] }))
    if (lease !== 0n) commands.unshift({ type: 'leaseGrant', stamp: null, lease, ttlMs: 1000 })
    for (const command of commands) this.machine.applyAtOnce([this.#entryOf(command)])
  }

  now(): number {
    return this.#readBytes / MIB
  }

  setTimer = () => ({ cancel: () => undefined })

  defer(callback: () => void): void {
    this.#turns.push(callback)
  }

  #entryOf(command: Command) {
    return { index: asIndex(this.machine.appliedIndex + 1), term: asTerm(1), timeMs: this.timeMs, command: encodeCommand(command) }
  }

  /** Applies the command, then yields one event-loop iteration. */
  async apply(command: Command): Promise<CommandResult | undefined> {
    const [result] = await this.machine.apply([this.#entryOf(command)])
    await new Promise<void>((resolve) => this.defer(resolve))
    return result
  }

  async upkeep(): Promise<void> {
    do await this.apply({ type: 'advance' })
    while (this.machine.advanceAtMs === 0)
  }

  async scan(parts: Partial<RangeRequest>) {
    const request = { ...PLAIN_RANGE, ...ALL, ...parts }
    return (await this.machine.scan({ type: 'scan', request, maxBytes: Number.POSITIVE_INFINITY })).result
  }

  async snapshotBytes(): Promise<number> {
    let bytes = 0
    for await (const { length } of this.machine.snapshot()) bytes += length
    return bytes
  }

  /** Watches like a client, and resolves once it has received at least `events` events and the rest of their revision. */
  watch(startRevision: number, events: number, noDelete = false): Promise<readonly string[]> {
    const seen: string[] = []
    return new Promise((resolve, reject) => {
      const streams: WatchStreams = new WatchStreams(
        { watches: this.machine.watches, barrier: async () => undefined },
        {
          send: (response) => {
            if (response.type !== 'events') return reject(new Error(JSON.stringify(response)))
            seen.push(...response.watched.events.map(({ type, key }) => `${type} ${String.fromCharCode(...key)}`))
            if (seen.length >= events && !response.watched.more) resolve(seen)
          },
          writable: () => true,
          now: () => 0,
          turns: Scheduler.of({ now: () => 0, defer: (callback) => this.defer(callback) }),
        },
        1,
      )
      streams.open(1, { ...ALL, startRevision, previous: false, noPut: false, noDelete }, Number.MAX_SAFE_INTEGER)
    })
  }

  /** Runs event-loop iterations until the work is done, and asserts that none of them reads too much. */
  async inShortTurns<Result>(work: () => Promise<Result>): Promise<Result> {
    let before = this.#readBytes
    let isOver = false
    const result = work().finally(() => (isOver = true))
    result.catch(() => undefined)
    for (;;) {
      await new Promise((resolve) => setImmediate(resolve))
      expect(this.#readBytes - before).toBeLessThan(MAX_BYTES_PER_ITERATION)
      before = this.#readBytes
      const turn = this.#turns.shift()
      if (turn === undefined) break
      turn()
    }
    expect(isOver).toBe(true)
    return result
  }
}

describe('work on many large values is spread over event-loop iterations', () => {
  const newest = { ...PLAIN_RANGE, ...ALL, sortTarget: 'modRevision', descending: true, limit: 1, keysOnly: true } as const
  const other = put(text.encode('other'), NO_END)

  it.each<[string, Command]>([
    ['deletes their range', DELETE_ALL],
    ['deletes each', txn({ success: each((at) => ({ type: 'delete', key: keyOf(at), rangeEnd: NO_END, previous: false })) })],
    ['replaces each', txn({ success: each((at) => put(keyOf(at), NO_END)) })],
    ['puts each with the value that it has', txn({ success: each((at) => put(keyOf(at), null)) })],
    ['appends to each', txn({ success: each((at) => ({ type: 'append', key: keyOf(at), value: Uint8Array.of(1) })) })],
    ['has a condition on their range', txn({ compares: [exists(ALL.key, ALL.rangeEnd)], success: [other] })],
    ['has a condition on each', txn({ compares: each((at) => exists(keyOf(at), NO_END)), success: [other] })],
    ['reads the newest', txn({ success: [{ type: 'range', request: newest }, other] })],
  ])('bounds the bytes read per iteration for a transaction on large values that %s', async (_, command) => {
    const [member, reference] = [new Member(), new Member()]
    const result = await member.inShortTurns(() => member.apply(command))
    const entry = { index: asIndex(KEYS + 1), term: asTerm(1), timeMs: member.timeMs, command: encodeCommand(command) }
    expect(result).toMatchObject({ type: 'txn', succeeded: true })
    expect([result]).toEqual(reference.machine.applyAtOnce([entry]))
    expect(member.machine.stateHash).toBe(reference.machine.stateHash)
  })

  it.each<[string, Partial<RangeRequest>]>([
    ['their keys', { keysOnly: true }],
    ['the newest', newest],
    ['none of them', { minModRevision: 1000 }],
  ])('bounds the bytes read per iteration for a range over large values that returns %s', async (_, parts) => {
    const member = new Member(3 * KEYS)
    expect((await member.inShortTurns(() => member.scan(parts)))?.count).toBe(3 * KEYS)
  })

  it('bounds the bytes read per iteration when large values follow small ones in a range or a snapshot', async () => {
    const member = new Member()
    await member.inShortTurns(() => member.apply(txn({ success: each((at) => put(text.encode(`k-${at}`), NO_END)) })))
    expect((await member.inShortTurns(() => member.scan({ keysOnly: true })))?.entries).toHaveLength(2 * KEYS)
    expect(await member.inShortTurns(() => member.snapshotBytes())).toBeGreaterThan(KEYS * LARGE.length)
  })

  it.each<[string, Command]>([
    ['deleted', DELETE_ALL],
    ['replaced', txn({ success: each((at) => put(keyOf(at), NO_END)) })],
  ])('bounds the bytes read per iteration when counting, watching and compacting large values that were %s', async (_, command) => {
    const member = new Member()
    const { machine } = member
    const before = machine.revision
    await member.inShortTurns(() => member.apply(command))
    expect((await member.inShortTurns(() => member.scan({ revision: before, countOnly: true })))?.count).toBe(KEYS)
    const kind = command === DELETE_ALL ? 'delete' : 'put'
    expect(await member.inShortTurns(() => member.watch(before + 1, KEYS))).toEqual(each((at) => `${kind} k${String(at).padStart(4, '0')}`))
    await member.inShortTurns(() => member.apply({ type: 'compact', stamp: null, revision: before + 1 }).then(() => member.upkeep()))
    expect(machine.query({ type: 'stats' }).historyBytes).toBeLessThan(MIB)
  })

  it('bounds the bytes read per iteration for a snapshot of large values', async () => {
    const member = new Member()
    expect(await member.inShortTurns(() => member.snapshotBytes())).toBeGreaterThan(KEYS * LARGE.length)
  })

  it('bounds the bytes read per iteration when a lagging watcher reads deletions of large values', async () => {
    const member = new Member()
    const before = member.machine.revision
    for (let at = 0; at < KEYS; at++) await member.inShortTurns(() => member.apply({ type: 'delete', stamp: null, key: keyOf(at) }))
    const request = { ...ALL, startRevision: before + 1, previous: false, noPut: false, noDelete: false }
    const watcher = await member.inShortTurns(async () => member.machine.watches.open(request, () => undefined))
    for (let seen = 0; seen < KEYS;) {
      const delivery = await member.inShortTurns(async () => watcher.pull(MIB))
      if (delivery?.type !== 'events') throw new Error(`nothing behind ${seen} events`)
      seen += delivery.events.length
    }
  })

  it('bounds the bytes read per iteration when a puts-only watch skips many deletions in one transaction', async () => {
    const member = new Member()
    const before = member.machine.revision
    const deletion: TxnOperation = { type: 'delete', key: keyOf(1), rangeEnd: ALL.rangeEnd, previous: false }
    await member.inShortTurns(() => member.apply(txn({ success: [put(keyOf(0), NO_END), deletion] })))
    expect(await member.inShortTurns(() => member.watch(before + 1, 1, true))).toEqual(['put k0000'])
  })

  it.each<[string, Command]>([
    ['expires', { type: 'advance' }],
    ['is revoked', { type: 'leaseRevoke', stamp: null, lease: LEASE }],
  ])('bounds the bytes read per iteration when a lease with large values %s', async (_, command) => {
    const member = new Member(KEYS, LEASE)
    if (command.type === 'advance') member.timeMs += 1001
    await member.inShortTurns(() => member.apply(command))
    expect(member.machine.query({ type: 'stats' }).keys).toBe(KEYS - 8)
    await member.inShortTurns(() => member.upkeep())
    expect([member.machine.query({ type: 'stats' }).keys, member.machine.advanceAtMs]).toEqual([0, null])
  })
})

it('a watcher receives a deletion larger than the history limit, while other writes continue', async () => {
  const keys = (2 * MAX_HISTORY_BYTES) / LARGE.length
  const member = new Member(keys)
  const writeOthers = async (): Promise<void> => {
    for (let at = 0; at < 2000; at++) await member.apply({ type: 'put', stamp: null, key: text.encode('other'), value: NO_END })
  }
  const seen = await member.inShortTurns(async () => {
    await writeOthers()
    await member.apply(DELETE_ALL)
    const deletedAt = member.machine.revision
    await writeOthers()
    return member.watch(deletedAt, keys)
  })
  expect(seen).toHaveLength(keys)
  expect(member.machine.query({ type: 'stats' }).historyBytes).toBeLessThan(MIB)
})
