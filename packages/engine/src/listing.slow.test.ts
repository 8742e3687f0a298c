import {
  type Backend,
  type Command,
  encodeCommand,
  keyFromString as bytes,
  KvStateMachine,
  MemoryBackend,
  PLAIN_RANGE,
  type RangeRequest,
  SORT_TARGETS,
  type TxnOperation,
} from '@balsa/machine/internal'
import { asIndex, asTerm, MemoryFileSystem } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { countValueReads, locate, markedValue } from './counted-reads.test-support.js'
import { forSeeds, open } from './engine.test-support.js'

const KEYS = 200
/** A value of 1,000 bytes with the longest metadata that these keys have. */
const RECORD_BYTES = 1007
const nameOf = (at: number): string => `k${1000 + at}`
const ALL: RangeRequest = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l'), counted: true }
const only = (at: number) => ({ key: bytes(nameOf(at)), rangeEnd: bytes('') })
const put = (name: string, value: Uint8Array, lease = 0n): TxnOperation => ({
  type: 'put',
  key: bytes(name),
  value,
  lease,
  previous: false,
})

function storeOn(backend: Backend) {
  const machine = new KvStateMachine({ backend })
  const apply = (command: Command) =>
    machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs: 0, command: encodeCommand(command) }])[0]
  const txnOf = (success: TxnOperation[]) => ({ compares: [], success, failure: [] })
  const write = (...success: TxnOperation[]) => apply({ type: 'txn', stamp: null, txn: txnOf(success) })
  const scan = async (request: RangeRequest, maxBytes = Infinity) => (await machine.scan({ type: 'scan', request, maxBytes })).result
  const readTxn = (request: RangeRequest) => machine.query({ type: 'txn', txn: txnOf([{ type: 'range', request }]) }).answer
  return { machine, apply, write, scan, readTxn }
}

/** Key number `at` has the revision `revisionOf(at)`. One more revision follows, so that the last key's is an old one. */
async function filled() {
  const fileSystem = new MemoryFileSystem()
  const first = await open(fileSystem, { limits: {} })
  const { write, machine } = storeOn(first)
  const before = machine.revision
  for (let at = 0; at < KEYS; at++) write(put(nameOf(at), markedValue(nameOf(at))))
  write(put('other', bytes('')))
  await first.close()
  const disk = countValueReads(fileSystem)
  const engine = await open(fileSystem, { limits: {} })
  const store = storeOn(engine)
  Object.assign(disk, { reads: 0, bytes: 0 })
  return { fileSystem, disk, engine, ...store, revisionOf: (at: number) => before + at + 1 }
}

describe('a listing', () => {
  it('reads no value for keys or a count, at any entry point', async () => {
    const { disk, scan, readTxn, write, machine, revisionOf } = await filled()
    const revision = revisionOf(KEYS - 1)
    const keys = { ...ALL, keysOnly: true }
    for (const [request, count] of [
      [keys, KEYS],
      [{ ...keys, limit: 70, descending: true }, 70],
      [{ ...keys, sortTarget: 'modRevision', limit: 3 }, 3],
      [{ ...keys, minModRevision: revisionOf(150) }, 50],
      [{ ...keys, revision }, KEYS],
      [{ ...keys, ...only(5) }, 1],
      [{ ...keys, ...only(5), revision: revisionOf(5) }, 1],
      [{ ...ALL, countOnly: true, revision }, 0],
      [{ ...ALL, countOnly: true, ...only(5) }, 0],
    ] satisfies [RangeRequest, number][]) {
      const result = await scan(request)
      expect(result?.entries).toHaveLength(count)
      expect(machine.query({ type: 'range', request, maxBytes: Infinity }).result).toEqual(result)
      expect((await readTxn(request)).outcome?.responses).toMatchObject([{ ...result }])
      expect(write(put('other', bytes('')), { type: 'range', request })).toMatchObject({ responses: [{}, result] })
    }
    expect(disk.reads).toBe(0)
  })

  it('reads only the values that it returns', async () => {
    const { disk, scan, revisionOf } = await filled()
    for (const [request, count, maxBytes = Infinity] of [
      [{ ...ALL, limit: 1 }, 1],
      [{ ...ALL, limit: 70, descending: true }, 70],
      [{ ...ALL, limit: 70, revision: revisionOf(KEYS - 1) }, 70],
      [{ ...ALL, revision: revisionOf(9) }, 10],
      [{ ...ALL, minModRevision: revisionOf(190) }, 10],
      [{ ...ALL, minModRevision: revisionOf(190), sortTarget: 'value' }, 10],
      [ALL, 5, 5000],
    ] satisfies [RangeRequest, number, number?][]) {
      disk.bytes = 0
      expect((await scan(request, maxBytes))?.entries).toHaveLength(count)
      expect(Math.ceil(disk.bytes / RECORD_BYTES)).toBe(count)
    }
  })

  it('shares reads among values that were written in order', async () => {
    const { disk, scan } = await filled()
    expect((await scan(ALL))?.entries.map(({ value }) => value)).toEqual(Array.from({ length: KEYS }, (_, at) => markedValue(nameOf(at))))
    expect(disk.reads).toBe(Math.ceil(KEYS / 16))
  })

  it.each<[string, Partial<RangeRequest>]>([
    ['returns it', { limit: 71 }],
    ['sorts by it', { keysOnly: true, sortTarget: 'value' }],
  ])('passes a damaged value, unless it %s', async (_, needing) => {
    const { fileSystem, engine, scan } = await filled()
    const { path, offset } = await locate(fileSystem, nameOf(70))
    const harmless = () => Promise.all([scan({ ...ALL, keysOnly: true }), scan({ ...ALL, limit: 70 })])
    const before = await harmless()
    fileSystem.flipBit(path, offset, 0)
    expect(await harmless()).toEqual(before)
    await expect(scan({ ...ALL, ...needing })).rejects.toMatchObject({ code: 'CORRUPT' })
    expect(await engine.failed).toMatchObject({ code: 'CORRUPT' })
  })

  it('gives the results and the state hash of a store in memory, also if the metadata is longer than its copy in the leaf', async () => {
    await forSeeds(6, async (random) => {
      const stores = [storeOn(await open(new MemoryFileSystem())), storeOn(new MemoryBackend())] as const
      const agree = async (run: (store: (typeof stores)[number]) => unknown) => expect(await run(stores[0])).toEqual(await run(stores[1]))
      const LEASE = 77n
      for (const { apply } of stores) {
        apply({ type: 'epoch', clusterVersion: 2, id: 1, maxHistoryBytes: 2 ** 30, restarted: false })
        expect(apply({ type: 'leaseGrant', stamp: null, lease: LEASE, ttlMs: 1e6 })).not.toMatchObject({ type: 'refused' })
      }
      const by = random.pick([1, 1e9, 1e14])
      await agree(({ apply }) => apply({ type: 'bumpRevision', stamp: null, by, atLeast: 0, markCompacted: true }))
      const first = stores[0].machine.revision
      expect(first).toBeGreaterThanOrEqual(by)
      for (let step = 0; step < 80; step++) {
        const someRevision = () => (random.bool(0.3) ? first + random.int(stores[0].machine.revision - first + 1) : 0)
        const request: RangeRequest = {
          ...ALL,
          ...(random.bool(0.2) ? only(random.int(30)) : {}),
          limit: random.pick([0, 1, 7]),
          keysOnly: random.bool(),
          countOnly: random.bool(0.1),
          descending: random.bool(),
          sortTarget: random.bool() ? 'key' : random.pick([...SORT_TARGETS]),
          revision: someRevision(),
          minModRevision: someRevision(),
        }
        const [a, b] = [random.int(15), 15 + random.int(15)]
        const value = markedValue(`${step}`, random.pick([0, 300])).subarray(random.pick([0, 25]))
        const other = random.pick<TxnOperation>([
          put(nameOf(a), value),
          { type: 'delete', ...only(a), previous: false },
          { type: 'append', key: bytes(nameOf(a)), value },
        ])
        const own = put(nameOf(b), value, random.pick([0n, LEASE]))
        await agree(({ write }) => write(other, own, { type: 'range', request }))
        const maxBytes = random.pick([Infinity, 700])
        await agree(({ scan }) => scan(request, maxBytes))
      }
      await agree(({ machine }) => machine.stateHash)
    })
  })
})
